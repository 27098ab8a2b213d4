// A small file that is there whole or not at all, and durable when it is.

import fs from 'node:fs'
import path from 'node:path'
import { isOutOfRoom } from '../storage/log/files.ts'
import { reservedBytes, shrinkReserve } from './reserve-file.ts'

/** Of the reserve file, so that a node starts on a full disk. */
const RELEASED_BYTES = 64 * 1024

export function writeWhole(dir: string, name: string, text: string): void {
  for (;;) {
    try {
      return replaceFile(dir, name, text)
    } catch (error) {
      if (!isOutOfRoom(error) || !shrinkReserve(dir, reservedBytes(dir) - RELEASED_BYTES))
        throw error
    }
  }
}

/** Written beside, made durable, renamed. */
function replaceFile(dir: string, name: string, text: string): void {
  const file = path.join(dir, name)
  const aside = fs.openSync(`${file}.new`, 'w', 0o600)
  try {
    fs.writeFileSync(aside, text)
    fs.fsyncSync(aside)
  } finally {
    fs.closeSync(aside)
  }
  fs.renameSync(`${file}.new`, file)
  const folder = fs.openSync(dir, 'r')
  try {
    fs.fsyncSync(folder)
  } finally {
    fs.closeSync(folder)
  }
}
