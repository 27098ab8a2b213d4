// Reads the store's file byte for byte as of one commit, while later commits are written. LMDB
// keeps a commit's pages as long as a reader of that or an earlier commit exists. Only the two meta
// pages are overwritten in place, so the writer thread supplies a copy of them (reserve-space.ts).

import fs from 'node:fs'
import { endianness } from 'node:os'
import { promisify } from 'node:util'
import { type FileHead, FORMAT } from './file.ts'

/**
 * The store's format, CPU architecture and byte order. A replica can use another's file only if
 * these are equal, since LMDB stores numbers in native form.
 */
export const FILE_FORM = `${FORMAT}-${process.arch}-${endianness()}`

const read = promisify(fs.read)

export class FileImage {
  readonly bytes: number
  /** The copy of the two meta pages, which replaces the start of the file. */
  private readonly head: Uint8Array
  private readonly fd: number
  private readonly release: () => void

  /** `release` ends a read transaction that began before `head` was read. */
  constructor(path: string, { head, bytes }: FileHead, release: () => void) {
    this.bytes = bytes
    this.head = head
    this.release = release
    this.fd = fs.openSync(path, 'r')
  }

  /** Fills `buffer` from offset `at`, or reads to the end. Free pages have arbitrary content. */
  async read(at: number, buffer: Buffer): Promise<Buffer> {
    const piece = buffer.subarray(0, Math.min(buffer.length, this.bytes - at))
    for (let done = 0; done < piece.length;) {
      const { bytesRead } = await read(this.fd, piece, done, piece.length - done, at + done)
      if (bytesRead === 0) throw new Error('the store file was truncated')
      done += bytesRead
    }
    piece.set(this.head.subarray(at, at + piece.length))
    return piece
  }

  /** Releases the file. Call it once, with no read in flight, before the store is closed. */
  close(): void {
    fs.closeSync(this.fd)
    this.release()
  }
}
