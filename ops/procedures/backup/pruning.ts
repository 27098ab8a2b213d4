// What a continuous backup deletes from its folder: its own cluster's outdated chains, and files
// that a killed process has left unfinished.

import { isCode } from '../../../server/credentials/secrets.ts'
import { type Chain, chainsIn } from './folder.ts'
import { BackupError } from './frames.ts'
import { cutOf, firstReadable, hasHadKeys, inspectChains, type KnownChain } from './inspection.ts'
import { isBackupOf } from './origin.ts'
import type { Origin } from './records.ts'
import { PARTIAL_SUFFIX } from './sink.ts'
import { filesOf, verify } from './snapshot.ts'
import { isOfUpload, writerOf } from './storage/chain-names.ts'
import { storageOf } from './storage/location.ts'

export type Pruning = {
  /** The cluster that is being backed up. Chains of other clusters are never deleted. */
  readonly origin: Origin
  /** Every moment from this time on must stay restorable; ms since 1970. */
  readonly keepFromMs: number
  /** The folder's chains, if the caller has just inspected them. */
  readonly chains?: readonly KnownChain[]
  /** Spares the chains of releases before 0.7.0, whose `--keep` is unknown. */
  readonly sparesUnrecorded?: boolean
  readonly onDeleted?: (chain: KnownChain) => void
  /** Called if the chain that would replace the outdated ones is damaged, so they are kept. */
  readonly onDamaged?: (chain: KnownChain, error: BackupError) => void
  /** The paths of chains that were reported as damaged before, and need not be read again. */
  readonly damaged?: ReadonlySet<string>
}

/** A partial file from another host, whose process cannot be checked, is abandoned at this age. */
const ABANDONED_MS = 3_600_000

/**
 * Removes the chains not needed to restore a moment from `keepFromMs` on, and returns their count.
 * A chain that cannot be removed does not keep the others: its error is thrown at the end.
 */
export async function pruneFolder(folder: string, pruning: Pruning): Promise<number> {
  const { origin: own, keepFromMs, onDeleted } = pruning
  const chains = (pruning.chains ?? (await inspectChains(await chainsIn(folder)))).filter(
    ({ origin, at }) => origin !== null && isBackupOf({ origin, at }, own),
  )
  if (splitAt(chains, pruning) === null) return 0
  const neededFromMs = Math.min(keepFromMs, await restoringFrom(chains))
  const split = splitAt(chains, { ...pruning, keepFromMs: neededFromMs })
  if (split === null || !(await isRestorable(split.oldestNeeded, pruning))) return 0
  const { outdated, oldestNeeded } = split
  const isCovered = (await hasHadKeys(oldestNeeded)) === true
  let count = 0
  const failures: unknown[] = []
  for (const chain of outdated) {
    // An empty chain never displaces one with keys: if the cluster has no identity, the empty chain
    // may belong to a cluster that was rebuilt under the same name.
    if (!isCovered && (await hasHadKeys(chain)) !== false) continue
    if (await isBeingWritten(chain)) continue
    try {
      await removeChain(chain)
    } catch (error) {
      if (isCode(error, 'bucket-unavailable')) throw error
      failures.push(error)
      continue
    }
    onDeleted?.(chain)
    count += 1
  }
  if (failures.length > 0) throw failures[0]
  return count
}

/** Null if no chain is outdated. */
function splitAt(
  chains: readonly KnownChain[],
  { keepFromMs, sparesUnrecorded }: Pruning,
): { readonly outdated: readonly KnownChain[]; readonly oldestNeeded: KnownChain } | null {
  const oldestNeeded = chains.findLast(
    ({ files, at }) => files[0]?.sequence === 0 && at <= keepFromMs,
  )
  if (oldestNeeded === undefined) return null
  const outdated = chains
    .slice(0, chains.indexOf(oldestNeeded))
    .filter(({ files }) => files.every(({ at }) => at <= keepFromMs))
    .filter(({ origin }) => !sparesUnrecorded || origin?.keepMs !== undefined)
  return outdated.length === 0 ? null : { outdated, oldestNeeded }
}

/**
 * The moment that the unfinished restore of a keyspace goes back to; infinite if there is none. No
 * cut since that restore began has the keyspace whole, however long ago it was interrupted.
 */
async function restoringFrom(chains: readonly KnownChain[]): Promise<number> {
  const newestFirst = chains.flatMap(({ files }) => files).sort((one, other) => other.at - one.at)
  const cut = await firstReadable(newestFirst, cutOf)
  return cut?.holdings.restoringFrom ?? Number.POSITIVE_INFINITY
}

/** Verifies the full backup of the chain that replaces older ones. Needs no key. */
async function isRestorable(chain: KnownChain, { damaged, onDamaged }: Pruning): Promise<boolean> {
  if (damaged?.has(chain.path)) return false
  const reading = { acceptsSummary: true }
  try {
    await verify(
      filesOf(chain)
        .slice(0, 1)
        .map(file => ({ ...file, reading })),
    )
    return true
  } catch (error) {
    if (!(error instanceof BackupError)) throw error
    onDamaged?.(chain, error)
    return false
  }
}

/**
 * Removes the unfinished files of dead processes, and returns their paths. Call it before this
 * process writes into the folder.
 */
export async function removeAbandonedFiles(folder: string): Promise<readonly string[]> {
  const removed: string[] = []
  for (const chain of await chainsIn(folder)) {
    for (const path of await partialFilesOf(chain)) {
      if (!(await isAbandoned(path))) continue
      await storageOf(path).removePartial(path)
      removed.push(path)
      await storageOf(path).removeIfEmpty(chain.path)
    }
  }
  return removed
}

/**
 * Whether another process, such as a second `--follow` with a longer `--keep`, may still be adding
 * to the chain.
 */
export async function isBeingWritten(chain: Chain): Promise<boolean> {
  for (const path of await partialFilesOf(chain)) if (!(await isAbandoned(path))) return true
  return false
}

/**
 * Whether the process that wrote this unfinished file is gone. A running process's file must stay,
 * or two backups would keep failing each other.
 */
async function isAbandoned(path: string): Promise<boolean> {
  const writer = writerOf(path)
  if (writer === null) return true
  if (writer.isLocal) return writer.pid === process.pid || !isRunning(writer.pid)
  const storage = storageOf(path)
  const file = await storage.stat(path)
  return file !== null && storage.now() - file.modifiedAt > ABANDONED_MS
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return isCode(error, 'EPERM')
  }
}

/** Deletes a chain, newest file first, so that an interruption still leaves a valid chain. */
async function removeChain(chain: Chain): Promise<void> {
  const storage = storageOf(chain.path)
  const paths = chain.files.map(({ path }) => path)
  await storage.remove(paths.slice(1).reverse())
  for (const path of await partialFilesOf(chain)) await storage.removePartial(path)
  await storage.remove([...new Set([...paths.slice(0, 1), ...(await pathsIn(chain, isOfUpload))])])
  await storage.removeIfEmpty(chain.path)
}

function partialFilesOf(chain: Chain): Promise<readonly string[]> {
  return pathsIn(chain, name => name.endsWith(PARTIAL_SUFFIX))
}

async function pathsIn(
  { path }: Chain,
  isWanted: (name: string) => boolean,
): Promise<readonly string[]> {
  const storage = storageOf(path)
  const names = (await storage.list(path)).map(({ name }) => name)
  return names.filter(isWanted).map(name => storage.join(path, name))
}
