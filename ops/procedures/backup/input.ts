// A buffered reader for a backup's bytes. They arrive in chunks of any size, and are read in the
// sizes that the format needs.

import { BackupError } from './frames.ts'

export class Input {
  readonly name: string
  offset = 0
  private readonly chunks: AsyncIterator<Uint8Array>
  private rest: Uint8Array = new Uint8Array(0)

  constructor(chunks: AsyncIterable<Uint8Array>, name: string) {
    this.chunks = chunks[Symbol.asyncIterator]()
    this.name = name
  }

  /** The next `length` bytes as they arrive; fewer only at the end of the input. */
  async *pieces(length = Number.POSITIVE_INFINITY): AsyncGenerator<Uint8Array> {
    const end = this.offset + length
    while (this.offset < end && (await this.hasMore())) yield this.take(end - this.offset)
  }

  /** Reads `length` bytes; fewer only at the end of the input. */
  async upTo(length: number): Promise<Buffer> {
    const pieces: Uint8Array[] = []
    for await (const piece of this.pieces(length)) pieces.push(piece)
    const [first] = pieces
    return pieces.length === 1 && Buffer.isBuffer(first) ? first : Buffer.concat(pieces)
  }

  /** Like `upTo`, but does not consume the bytes. */
  async peek(length: number): Promise<Buffer> {
    const bytes = await this.upTo(length)
    this.rest = Buffer.concat([bytes, this.rest])
    this.offset -= bytes.length
    return bytes
  }

  async exactly(length: number): Promise<Buffer> {
    const bytes = await this.upTo(length)
    if (bytes.length < length) throw this.truncated()
    return bytes
  }

  /**
   * Reads a line as Latin-1 text, with its line feed. An overlong line is cut after `lengthMax`.
   */
  async line(lengthMax: number): Promise<string> {
    let line = ''
    while (!line.endsWith('\n') && line.length < lengthMax) {
      if (!(await this.hasMore())) throw this.truncated()
      line += Buffer.from(this.take(this.rest.indexOf(0x0a) + 1 || lengthMax)).toString('latin1')
    }
    return line
  }

  truncated(reason = `it ends after ${this.offset} bytes, without its end mark`): BackupError {
    const state = this.offset > 0 ? `is truncated: ${reason}` : 'is empty'
    return new BackupError('backup-truncated', `${this.name} ${state}`)
  }

  damaged(offset: number, reason: string): BackupError {
    return new BackupError(
      'backup-damaged',
      `${this.name} is damaged from byte ${offset}: ${reason}`,
    )
  }

  async close(): Promise<void> {
    await this.chunks.return?.()
  }

  private async hasMore(): Promise<boolean> {
    while (this.rest.length === 0) {
      const next = await this.chunks.next()
      if (next.done === true) return false
      this.rest = next.value
    }
    return true
  }

  private take(lengthMax: number): Uint8Array {
    const piece = this.rest.subarray(0, lengthMax)
    this.rest = this.rest.subarray(piece.length)
    this.offset += piece.length
    return piece
  }
}
