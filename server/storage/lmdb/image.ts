// The store's file as of one commit, byte for byte, while later ones are written. LMDB changes no page that a
// commit uses as long as a reader of that commit, or of an earlier one, is there. Only the two pages at the file's
// head, which say where a commit begins, are written in place: the thread that writes them has read them (reserve-space.ts).

import fs from 'node:fs'
import { endianness } from 'node:os'
import { promisify } from 'node:util'
import { type FileHead, FORMAT } from './file.ts'

/** A file is of use only where this is the same: LMDB writes its numbers as the machine has them. */
export const FILE_FORM = `${FORMAT}-${process.arch}-${endianness()}`

const read = promisify(fs.read)

export class FileImage {
  readonly bytes: number
  private readonly head: Uint8Array
  private readonly fd: number
  private readonly release: () => void

  /** `release`: ends a reader that was there before `head` was read. */
  constructor(path: string, { head, bytes }: FileHead, release: () => void) {
    this.bytes = bytes
    this.head = head
    this.release = release
    this.fd = fs.openSync(path, 'r')
  }

  /** The bytes from `at` on, in `buffer`: as many as that holds, or as are left. Pages that are free hold anything. */
  async read(at: number, buffer: Buffer): Promise<Buffer> {
    const piece = buffer.subarray(0, Math.min(buffer.length, this.bytes - at))
    for (let done = 0; done < piece.length; ) {
      const { bytesRead } = await read(this.fd, piece, done, piece.length - done, at + done)
      if (bytesRead === 0) throw new Error('the store file was truncated')
      done += bytesRead
    }
    piece.set(this.head.subarray(at, at + piece.length))
    return piece
  }

  /** Once, when nothing is being read, and before the store is closed. */
  close(): void {
    fs.closeSync(this.fd)
    this.release()
  }
}
