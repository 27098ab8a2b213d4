// Keeps `shardctl backup FILE` from overwriting an irreplaceable backup. After a disaster, the
// nightly job backs up the new, empty cluster to the very file that can restore the old cluster.
// The same holds for one keyspace that was deleted, or whose restore was interrupted, and after a
// recovery, which may have lost any part of the data.

import { format, parse } from 'node:path'
import { hasKeys, type Inventory, type KeyspaceEntry } from '../../../server/shardkv/inventory.ts'
import { BackupError } from './frames.ts'
import { cutOf, headerOf } from './inspection.ts'
import { clusterText, isBackupOf } from './origin.ts'
import type { Holdings, Origin } from './records.ts'
import { stampOf } from './storage/chain-names.ts'
import { storageOf } from './storage/location.ts'

/** An earlier file that was kept at `path`. `reason` completes the sentence "The file …". */
export type Kept = { readonly path: string; readonly reason: string }

type Successor = { readonly origin: Origin; readonly inventory: Inventory; readonly epoch?: number }

const BEFORE_LOSS = 'is from before a recovery, a restore or a loss of writes'

/** Whether `path` holds something other than a backup, such as a token. It must stay in place. */
export async function isOtherFile(path: string): Promise<boolean> {
  const file = await storageOf(path).stat(path)
  return Boolean(file?.bytes) && (await headerOf(path).then(() => false, isNotABackup))
}

function isNotABackup(error: unknown): boolean {
  return error instanceof BackupError && error.code === 'not-a-backup'
}

/** Keeps the file at `path` under a second name, unless the new backup may replace it. */
export async function keepIfIrreplaceable(
  path: string,
  successor: Successor,
): Promise<Kept | null> {
  const storage = storageOf(path)
  const earlier = await storage.stat(path)
  if (!earlier?.bytes) return null
  const reason = await whyIrreplaceable(path, successor)
  if (reason === null) return null
  const file = storage.resolve(path)
  const { dir, name, ext } = parse(file)
  const nameOf = (suffix: string): string =>
    format({ dir, name: `${name}.kept-${stampOf(earlier.modifiedAt)}${suffix}`, ext })
  let kept = nameOf('')
  for (let count = 2; await storage.stat(kept); count++) kept = nameOf(`-${count}`)
  await storage.keep({ from: file, to: kept })
  return { path: kept, reason }
}

/** The earlier files that were kept beside `path`, oldest first. */
export async function keptFilesOf(path: string): Promise<readonly string[]> {
  const storage = storageOf(path)
  if ((await storage.isFolder(path)) || (await storage.stat(path)) === null) return []
  const { dir, name } = parse(storage.resolve(path))
  const names = (await storage.list(dir)).map(entry => entry.name).sort()
  return names
    .filter(other => other.startsWith(`${name}.kept-`))
    .map(other => storage.join(dir, other))
}

async function whyIrreplaceable(path: string, successor: Successor): Promise<string | null> {
  const { origin, inventory, epoch = 0 } = successor
  try {
    const earlier = await headerOf(path)
    // The cut is at the end of the file, so it is read only if it can matter.
    const mayLackData =
      !hasKeys(inventory) || inventory.keyspaces.some(isUnusable) || (earlier.epoch ?? 0) < epoch
    const needsCut =
      mayLackData || (earlier.identity === undefined && Boolean(origin.identity?.bornAt))
    const cut = needsCut ? await cutOf(path) : null
    if (!isBackupOf({ origin: earlier, at: cut?.at ?? 0 }, origin)) {
      return `is of another cluster, ${clusterText(earlier)}, and this is ${clusterText(origin)}`
    }
    if (cut === null) return null
    // Once the epoch has risen, no shard's version is below it.
    const isBeforeLoss = cut.holdings.hasKeys && cut.version < epoch
    return whatIsLost(cut.holdings, inventory) ?? (isBeforeLoss ? BEFORE_LOSS : null)
  } catch (error) {
    if (isNotABackup(error)) return 'is not a backup'
    return `cannot be checked (${error instanceof Error ? error.message : error})`
  }
}

function whatIsLost(earlier: Holdings, now: Inventory): string | null {
  if (!earlier.hasKeys) return null
  const lost = now.keyspaces.find(one => isUnusable(one) && earlier.keyspaces?.includes(one.id))
  if (lost?.state === 'deleted') return 'has keys of a keyspace that is deleted now'
  if (lost) return `has keys of the keyspace ${lost.name}, which is only half loaded now`
  if (!hasKeys(now)) return 'has keys, and the cluster has none now'
  const isUnknown = earlier.keyspaces === undefined && now.keyspaces.some(isUnusable)
  return isUnknown ? 'may have keys of a keyspace that is deleted or half loaded now' : null
}

function isUnusable({ state }: KeyspaceEntry): boolean {
  return state !== 'open'
}
