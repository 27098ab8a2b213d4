// Streams a file into a bucket with three buffers and no disk: the first part, the part in flight,
// and the part being filled. The first part is sent last, because encryption rewrites its header.

import { BucketError } from './bucket-error.ts'
import type { Multipart } from './writes.ts'

/** Some servers demand parts of one size. With S3's 10,000 parts, a file has up to 156 GiB. */
export const PART_BYTES = 16 * 1024 * 1024
const PARTS_MAX = 10_000

/** Calls must not overlap. */
export class Upload {
  private readonly begin: () => Promise<Multipart>
  private readonly partBytes: number
  private started: { readonly multipart: Multipart; readonly first: Buffer } | null = null
  private part: Buffer = Buffer.alloc(0)
  private number = 1
  private filled = 0
  /** Resolves to the buffer of the part in flight, once that is free. */
  private sending: Promise<Buffer> | null = null
  private isOver = false

  /** `begin` is called when the file outgrows one part. */
  constructor(begin: () => Promise<Multipart>, partBytes = PART_BYTES) {
    this.begin = begin
    this.partBytes = partBytes
  }

  get isMultipart(): boolean {
    return this.started !== null
  }

  readonly write = async (bytes: Uint8Array): Promise<void> => {
    for (let at = 0; at < bytes.length;) {
      if (this.filled === this.partBytes) await this.nextPart()
      const piece = bytes.subarray(at, at + this.partBytes - this.filled)
      const end = this.filled + piece.length
      // The first buffer grows as needed, since most files of changes are tiny.
      if (end > this.part.length)
        this.part = Buffer.concat([this.part], Math.min(4 * end, this.partBytes))
      this.part.set(piece, this.filled)
      this.filled = end
      at += piece.length
    }
  }

  readonly rewriteStart = async (bytes: Uint8Array): Promise<void> => {
    const first = this.started?.first ?? this.part
    first.set(bytes)
  }

  /** Harmless after `finish`. */
  readonly discard = async (): Promise<void> => {
    if (this.isOver) return
    this.isOver = true
    await Promise.allSettled([this.sending])
    await this.started?.multipart.abort()
  }

  /** Completes the multipart upload, or passes a file of one part to `putWhole`. */
  async finish(putWhole: (body: Uint8Array) => Promise<void>): Promise<void> {
    const last = this.part.subarray(0, this.filled)
    if (this.started === null) return putWhole(last)
    const { multipart, first } = this.started
    await this.sending
    await multipart.send(this.number, last)
    await multipart.send(1, first)
    await multipart.complete()
    this.isOver = true
  }

  private async nextPart(): Promise<void> {
    if (this.number === PARTS_MAX) {
      const limit = `${Math.floor((PARTS_MAX * this.partBytes) / 2 ** 30)} GiB`
      throw new BucketError(
        'bucket-refused',
        `a file in a bucket is limited to ${PARTS_MAX} parts, or ${limit}: back up to a folder`,
      )
    }
    const full = this.part
    const free = await this.sending
    if (this.started === null) this.started = { multipart: await this.begin(), first: full }
    else {
      this.sending = this.started.multipart.send(this.number, full).then(() => full)
      this.sending.catch(() => undefined) // the next part reports it
    }
    this.part = free ?? Buffer.allocUnsafe(this.partBytes)
    this.number += 1
    this.filled = 0
  }
}
