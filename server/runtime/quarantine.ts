// Moves aside data that a replica must no longer use: a store that diverged from its group's, or a
// whole data directory that belongs to another history. The data is kept for inspection, and the
// replica restarts without it, as a learner.

import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { INCARNATION_FILES } from '../node/identity.ts'
import { Refusal } from '../process/lifecycle.ts'
import { checkPinned } from '../storage/pinned-folder.ts'

/** How many quarantined copies are kept. More could fill the disk. */
const KEPT_MAX = 2
/** Two divergences within this time point to a faulty disk, memory or build. */
const REPEAT_MS = 3_600_000

/** Renames the store's folder by appending the time. */
export function quarantineStore(storeDir: string, nowMs = Date.now()): void {
  checkPinned(storeDir)
  renameSync(storeDir, `${storeDir}${DIVERGED_INFIX}${nowMs}`)
}

/**
 * For each cause of a directory's quarantine, whether the directory may hold the only copy of
 * acknowledged writes. If so, it raises the alert ShardglassWritesMayBeLost until an operator
 * removes it.
 */
export const MAY_HOLD_LOST_WRITES = {
  /** The directory is an old copy, and the group has continued normally. */
  rolledBack: false,
  /** The group has continued with a peer whose directory was an old copy. */
  peerRolledBack: true,
  /** The group was recovered from another replica, which may have lacked some writes. */
  groupRecovered: true,
} as const

export type QuarantineCause = keyof typeof MAY_HOLD_LOST_WRITES

/** Empties a data directory into a folder inside it, and returns that folder. */
export function quarantineDirectory(
  dir: string,
  cause: QuarantineCause,
  nowMs = Date.now(),
): string {
  const isLasting = MAY_HOLD_LOST_WRITES[cause]
  const kept = resolve(dir, `${isLasting ? LOST_WRITES_PREFIX : OLD_PREFIX}${nowMs}`)
  moveData(dir, kept)
  return kept
}

/**
 * Removes all but the newest quarantined stores and old directories. The start that follows a
 * quarantine calls this, because it can wait for large files to be deleted.
 */
export async function pruneQuarantine(storeDir: string): Promise<void> {
  const dir = dirname(storeDir)
  for (const prefix of [basename(storeDir) + DIVERGED_INFIX, OLD_PREFIX]) {
    const times = readdirSync(dir)
      .filter(name => name.startsWith(prefix))
      .map(name => Number(name.slice(prefix.length)))
      .filter(Number.isFinite)
    for (const at of times.sort((a, b) => b - a).slice(KEPT_MAX))
      await rm(join(dir, `${prefix}${at}`), { recursive: true, force: true })
  }
}

/** Where the copy of a shard that left in configuration `config` is saved (disk/kept-copy-saver.ts). */
export function keptCopyPath(
  dir: string,
  { shard, config }: { readonly shard: number; readonly config: number },
): string {
  return resolve(dir, `${LOST_WRITES_PREFIX}shard-${shard}-config-${config}`)
}

export function lostWritesIn(dir: string): readonly string[] {
  const names = readdirSync(dir).filter(name => name.startsWith(LOST_WRITES_PREFIX))
  return names.map(name => resolve(dir, name))
}

/** The names of everything that was quarantined in a data directory, for any cause. */
export function quarantinedIn(dir: string): readonly string[] {
  return readdirSync(dir).filter(name => name.startsWith(OLD_PREFIX) || mayHoldLostWrites(name))
}

/** Whether what was quarantined under this name may have the only copy of some writes. */
export function mayHoldLostWrites(name: string): boolean {
  return name.startsWith(LOST_WRITES_PREFIX) || name.includes(DIVERGED_INFIX)
}

function moveData(dir: string, kept: string): void {
  checkPinned(dir)
  mkdirSync(kept, { mode: 0o700 })
  for (const name of INCARNATION_FILES) {
    if (existsSync(join(dir, name))) renameSync(join(dir, name), join(kept, name))
  }
}

const OLD_PREFIX = 'old-'
const LOST_WRITES_PREFIX = 'lost-writes-'

/**
 * Throws a Refusal if the replica's store diverged twice within an hour, most recently in the past
 * hour. An operator should examine such a replica before it starts again.
 */
export function refuseIfDivergedTwice(storeDir: string, nowMs = Date.now()): void {
  const [newest, before] = quarantinedStores(storeDir)
  if (newest === undefined || before === undefined) return
  if (newest.at - before.at > REPEAT_MS || nowMs - newest.at > REPEAT_MS) return
  throw new Refusal(
    'diverged from its group twice within an hour: its disk or memory may be faulty. If instead ' +
      'another replica was restored from a snapshot, acknowledged writes may be lost: save them with ' +
      'shardctl backup FILE --dir, and start this replica with an empty directory. The ' +
      `two states are ${before.path} and ${newest.path}; remove one of them to try again`,
  )
}

/**
 * Returns a function that gives the time of the newest quarantined store that still exists. The
 * folder is listed only once, because each quarantine restarts the process.
 */
export function watchQuarantine(storeDir: string): () => number | null {
  const kept = quarantinedStores(storeDir).filter(({ at }) => Number.isFinite(at))
  return () => kept.find(({ path }) => existsSync(path))?.at ?? null
}

const DIVERGED_INFIX = '-differed-'

/** Lists the quarantined stores with their times, newest first. */
function quarantinedStores(storeDir: string): { readonly path: string; readonly at: number }[] {
  const folder = dirname(storeDir)
  const start = basename(storeDir) + DIVERGED_INFIX
  return readdirSync(folder)
    .filter(name => name.startsWith(start))
    .map(name => ({ path: join(folder, name), at: Number(name.slice(start.length)) }))
    .sort((a, b) => b.at - a.at)
}
