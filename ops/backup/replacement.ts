// Keeps `shardctl backup FILE` from overwriting an irreplaceable backup. After a disaster, the
// nightly job backs up the new, empty cluster to the very file that can restore the old cluster.

import { format, parse } from 'node:path'
import { BackupError } from './frames.ts'
import { cutOf, headerOf } from './inspection.ts'
import { clusterText, isBackupOf } from './origin.ts'
import type { Origin } from './records.ts'
import { stampOf } from './storage/chain-names.ts'
import { storageOf } from './storage/location.ts'

/** An earlier file that was kept at `path`. `reason` completes the sentence "The file …". */
export type Kept = { readonly path: string; readonly reason: string }

type Successor = { readonly origin: Origin; readonly puts: number }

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

async function whyIrreplaceable(path: string, { origin, puts }: Successor): Promise<string | null> {
  try {
    const earlier = await headerOf(path)
    const needsCut =
      puts === 0 || (earlier.identity === undefined && Boolean(origin.identity?.bornAt))
    const cut = needsCut ? await cutOf(path) : null
    if (!isBackupOf({ origin: earlier, at: cut?.at ?? 0 }, origin)) {
      return `is of another cluster, ${clusterText(earlier)}, and this is ${clusterText(origin)}`
    }
    return puts === 0 && cut?.puts !== 0 ? 'has keys, and the cluster has none now' : null
  } catch (error) {
    if (isNotABackup(error)) return 'is not a backup'
    return `cannot be checked (${error instanceof Error ? error.message : error})`
  }
}
