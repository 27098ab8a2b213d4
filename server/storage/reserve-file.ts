// The file `reserve` in a data directory holds no data. It occupies space that the node frees for itself
// when another program has filled the disk.

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'

const FILE = 'reserve'

export function reservedBytes(dir: string): number {
  return fs.statSync(join(dir, FILE), { throwIfNoEntry: false })?.size ?? 0
}

/** Returns false if the file was already no larger than `toBytes`. */
export function shrinkReserve(dir: string, toBytes: number): boolean {
  const bytes = Math.max(0, toBytes)
  if (reservedBytes(dir) <= bytes) return false
  fs.truncateSync(join(dir, FILE), bytes)
  return true
}

/** Appends random bytes, because a compressing file system would not store zeros. */
export function growReserve(dir: string, byBytes: number): Promise<void> {
  return fs.promises.appendFile(join(dir, FILE), randomBytes(byBytes), { mode: 0o600, flush: true })
}
