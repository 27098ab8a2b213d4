// Splits the body of a streaming request into its JSON objects, which nothing need separate.

import { WireError } from './descriptor.ts'

const QUOTE = 0x22
const BACKSLASH = 0x5c
const OPEN = 0x7b
const CLOSE = 0x7d
const SPACE = 0x20

export class JsonSplitter {
  /** The size of the object that is still incomplete. */
  pendingBytes = 0
  private pieces: Buffer[] = []
  private depth = 0
  private isInString = false
  private isEscaped = false

  /** Returns the objects that the chunk completes. Throws a WireError at anything between them. */
  push(chunk: Buffer): readonly string[] {
    const texts: string[] = []
    let start = 0
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] ?? 0
      if (this.depth === 0) {
        if (byte > SPACE && byte !== OPEN) throw new WireError('a message must be a JSON object')
        start = at
      }
      if (!this.closesObject(byte)) continue
      this.pendingBytes = 0
      const pieces = [...this.pieces.splice(0), chunk.subarray(start, at + 1)]
      texts.push(Buffer.concat(pieces).toString())
    }
    if (this.depth === 0) return texts
    this.pieces.push(chunk.subarray(start))
    this.pendingBytes += chunk.length - start
    return texts
  }

  /** Lets go of the incomplete object. Nothing may be pushed afterwards. */
  drop(): void {
    this.pieces = []
  }

  private closesObject(byte: number): boolean {
    if (this.isEscaped) this.isEscaped = false
    else if (byte === QUOTE) this.isInString = !this.isInString
    else if (this.isInString) this.isEscaped = byte === BACKSLASH
    else if (byte === OPEN) this.depth += 1
    else if (byte === CLOSE) return --this.depth === 0
    return false
  }
}
