// Keeps `shardctl backup FILE` from overwriting an irreplaceable backup. After a disaster, the
// nightly job backs up the new, empty cluster to the very file that can restore the old cluster.

import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs'
import { link, rename } from 'node:fs/promises'
import { dirname, format, join, parse } from 'node:path'
import { stampOf } from './folder.ts'
import { BackupError } from './frames.ts'
import { cutOf, headerOf } from './inspection.ts'
import { clusterText, isBackupOf } from './origin.ts'
import type { Origin } from './records.ts'
import { syncDirectory } from './sink.ts'

/** An earlier file that was kept at `path`. `reason` completes the sentence "The file …". */
export type Kept = { readonly path: string; readonly reason: string }

type Successor = { readonly origin: Origin; readonly puts: number }

/** Whether `path` holds something other than a backup, such as a token. It must stay in place. */
export async function isOtherFile(path: string): Promise<boolean> {
  return hasContent(path) && (await headerOf(path).then(() => false, isNotABackup))
}

function hasContent(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false })
  return stats?.isFile() === true && stats.size > 0
}

function isNotABackup(error: unknown): boolean {
  return error instanceof BackupError && error.code === 'not-a-backup'
}

/** Keeps the file at `path` under a second name, unless the new backup may replace it. */
export async function keepIfIrreplaceable(
  path: string,
  successor: Successor,
): Promise<Kept | null> {
  if (!hasContent(path)) return null
  const stats = statSync(path)
  const reason = await whyIrreplaceable(path, successor)
  if (reason === null) return null
  const file = realpathSync(path)
  const { dir, name, ext } = parse(file)
  const nameOf = (suffix: string): string =>
    format({ dir, name: `${name}.kept-${stampOf(stats.mtimeMs)}${suffix}`, ext })
  let kept = nameOf('')
  for (let count = 2; existsSync(kept); count++) kept = nameOf(`-${count}`)
  // A hard link leaves the file in place if the new backup fails after all. FAT and some network
  // file systems have no links, so the file is renamed there.
  await link(file, kept).catch(() => rename(file, kept))
  await syncDirectory(dirname(file))
  return { path: kept, reason }
}

/** The earlier files that were kept beside `path`, oldest first. */
export function keptFilesOf(path: string): readonly string[] {
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return []
  const { dir, name } = parse(realpathSync(path))
  const names = readdirSync(dir).filter(other => other.startsWith(`${name}.kept-`))
  return names.sort().map(other => join(dir, other))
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
