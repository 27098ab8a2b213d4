// Writes a small file atomically and durably.

import fs from 'node:fs'
import path from 'node:path'
import { isOutOfRoom } from './log/files.ts'
import { reservedBytes, shrinkReserve } from './reserve-file.ts'

/**
 * The space that each retry frees from the reserve file (reserve-file.ts), so that a node can start
 * on a full disk.
 */
const RELEASED_BYTES = 64 * 1024

export function writeFileAtomically(dir: string, name: string, text: string): void {
  for (;;) {
    try {
      return replaceFile(dir, name, text)
    } catch (error) {
      if (!isOutOfRoom(error) || !shrinkReserve(dir, reservedBytes(dir) - RELEASED_BYTES))
        throw error
    }
  }
}

/** Writes a temporary file, syncs it, renames it and syncs the folder. */
function replaceFile(dir: string, name: string, text: string): void {
  const file = path.join(dir, name)
  const temporary = fs.openSync(`${file}.new`, 'w', 0o600)
  try {
    fs.writeFileSync(temporary, text)
    fs.fsyncSync(temporary)
  } finally {
    fs.closeSync(temporary)
  }
  fs.renameSync(`${file}.new`, file)
  syncFolder(dir)
}

/** Makes the names in a folder durable. */
export function syncFolder(dir: string): void {
  const folder = fs.openSync(dir, 'r')
  try {
    fs.fsyncSync(folder)
  } finally {
    fs.closeSync(folder)
  }
}
