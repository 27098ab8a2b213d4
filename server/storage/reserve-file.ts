// Manages the file `reserve` in a data directory. It holds no data, but occupies space that the
// node can free for itself when another program has filled the disk.

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { checkPinned } from './pinned-folder.ts'

const FILE = 'reserve'

export function reservedBytes(dir: string): number {
  return fs.statSync(join(dir, FILE), { throwIfNoEntry: false })?.size ?? 0
}

/** Truncates the file to `toBytes`. Returns false if it was already no larger. */
export function shrinkReserve(dir: string, toBytes: number): boolean {
  const bytes = Math.max(0, toBytes)
  if (reservedBytes(dir) <= bytes) return false
  checkPinned(dir)
  fs.truncateSync(join(dir, FILE), bytes)
  return true
}

/** Appends random bytes, because a compressing file system would not store zeros. */
export async function growReserve(dir: string, byBytes: number): Promise<void> {
  checkPinned(dir)
  await fs.promises.appendFile(join(dir, FILE), randomBytes(byBytes), { mode: 0o600, flush: true })
}
