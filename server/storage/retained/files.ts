// Names the files of the retained log, and finds them at startup. The name of a sealed file says
// what it holds, so a start reads only the one that was being written:
//
//   INCARNATION-FIRST.v1             is being written
//   INCARNATION-FIRST-LAST-BYTES.v1  is sealed
//
// Files of another incarnation are deleted, since a forced recovery may decide slots anew.

import { existsSync } from 'node:fs'
import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Slot } from '../../base/contract.ts'
import { readBlocks } from './blocks.ts'

export type RetainedFile = { path: string; readonly first: Slot; last: Slot; bytes: number }
export type Folder = { readonly dir: string; readonly incarnation: string }

const NAME = /^(\w+)-(\d+)(?:-(\d+)-(\d+))?\.v1$/

export function newFile({ dir, incarnation }: Folder, first: Slot): RetainedFile {
  return { path: join(dir, `${incarnation}-${first}.v1`), first, last: first - 1, bytes: 0 }
}

export async function sealFile({ dir, incarnation }: Folder, file: RetainedFile): Promise<void> {
  const path = join(dir, `${incarnation}-${file.first}-${file.last}-${file.bytes}.v1`)
  if (path !== file.path) await rename(file.path, path)
  file.path = path
}

/**
 * Returns the newest files that have no gap, oldest first and sealed, and deletes the others. Slots
 * above `applied` are left out: in a directory from a backup, the group may decide them anew.
 */
export async function findFiles(folder: Folder, applied: Slot): Promise<RetainedFile[]> {
  const names = existsSync(folder.dir) ? await readdir(folder.dir) : []
  const found: RetainedFile[] = []
  for (const name of names) found.push(await examine(folder, name))
  const kept: RetainedFile[] = []
  for (const file of found.sort((one, other) => other.first - one.first)) {
    const next = kept.at(-1)
    file.last = Math.min(file.last, applied)
    if (file.last >= file.first && (next === undefined || next.first === file.last + 1)) {
      await sealFile(folder, file)
      kept.push(file)
    } else await rm(file.path, { recursive: true, force: true })
  }
  return kept.reverse()
}

/** A file that cannot be used counts as empty. */
async function examine({ dir, incarnation }: Folder, name: string): Promise<RetainedFile> {
  const path = join(dir, name)
  const [, owner, first, last, bytes] = NAME.exec(name) ?? []
  if (owner !== incarnation) return { path, first: 1, last: 0, bytes: 0 }
  const file = { path, first: Number(first), last: Number(first) - 1, bytes: 0 }
  if (last !== undefined) return { ...file, last: Number(last), bytes: Number(bytes) }
  for await (const block of readBlocks(path, 0)) {
    if (block.first !== file.last + 1) break
    file.last += block.values.length
    file.bytes = block.end
  }
  return file
}
