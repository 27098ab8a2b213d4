// The file `votes` in a data directory. It records how far each replica of the group has voted,
// which reveals a replica restored from an old copy (network/vote-history.ts). The file is
// overwritten in place and not synced, so an update is cheap and needs no free space. A stale or
// torn file may miss a rollback, but never reports a false one.

import fs from 'node:fs'
import { join } from 'node:path'
import { fnv1a } from '../base/bytes.ts'
import { isOutOfRoom } from '../storage/log/files.ts'

export const VOTES_FILE = 'votes'
/** The size to which the file is padded: enough for the vote histories of the largest group. */
const FILE_BYTES = 12 * 1024

/**
 * The open file. Its first line is a checksum of the second, which holds the content. Anything
 * after that is padding, or left over from earlier writes.
 */
export class VoteFile {
  private readonly fd: number
  private isAllocated = false

  constructor(dir: string) {
    this.fd = fs.openSync(join(dir, VOTES_FILE), fs.constants.O_RDWR | fs.constants.O_CREAT, 0o600)
  }

  /** Returns the content, or undefined if it is missing or torn. Call once, before any write. */
  read(): string | undefined {
    return contentOf(this.fd)
  }

  write(text: string): void {
    const lines = `${fnv1a(text)}\n${text}\n`
    try {
      fs.writeSync(this.fd, this.isAllocated ? lines : lines.padEnd(FILE_BYTES), 0, 'latin1')
      this.isAllocated = true
    } catch (error) {
      if (!isOutOfRoom(error)) throw error
    }
  }

  close(): void {
    fs.closeSync(this.fd)
  }
}

/** Reads the file of a directory that no replica uses. Undefined if it is missing or torn. */
export function readVotes(dir: string): string | undefined {
  const path = join(dir, VOTES_FILE)
  return fs.existsSync(path) ? contentOf(path) : undefined
}

function contentOf(file: fs.PathOrFileDescriptor): string | undefined {
  const [checksum, text = ''] = fs.readFileSync(file, 'latin1').split('\n')
  return checksum === String(fnv1a(text)) ? text : undefined
}
