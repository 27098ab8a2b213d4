// Writes protobuf from its last byte to its first. A message's length precedes it, and is then known
// when it is due, so nothing is measured beforehand or moved afterwards. Large values are not copied.

/** Small messages share a slab, which lives as long as any of them. */
const SLAB_BYTES_MIN = 8 * 1024
const SLAB_BYTES_MAX = 256 * 1024
/** From this size on, a value becomes a piece of its own. It must fit into the smallest slab. */
const PIECE_BYTES_MIN = 4 * 1024
/** Up to this length, a loop copies a string faster than a call into Node does. */
const LOOP_CHARS_MAX = 32
const VARINT_BYTES_MAX = 10

/** Splits a bigint without allocating. */
const halves = new DataView(new ArrayBuffer(8))

export class BackwardWriter {
  private slab = Buffer.alloc(0)
  /** The slab is free below this offset. */
  private start = 0
  /** The slab's bytes from `start` up to this offset are in no piece yet. */
  private end = 0
  /** The last comes first. */
  private pieces: Uint8Array[] = []
  private piecesBytes = 0

  /** The bytes written since `begin`. */
  get length(): number {
    return this.piecesBytes + this.end - this.start
  }

  /** Starts a message, and drops what a failed one has left. */
  begin(): void {
    this.end = this.start
    this.pieces = []
    this.piecesBytes = 0
  }

  /** Returns the message's bytes, in their order. */
  finish(): Uint8Array[] {
    this.cut()
    const pieces = this.pieces.reverse()
    this.begin()
    return pieces
  }

  /** Writes a safe integer as a varint. */
  int(value: number): void {
    if (value >= 0 && value < 0x80) {
      this.reserve(1)
      this.slab[--this.start] = value
    } else this.varint(value >>> 0, Math.floor(value / 2 ** 32) >>> 0)
  }

  /** Writes 64 bits as a varint. */
  bigint(value: bigint): void {
    halves.setBigInt64(0, value)
    this.varint(halves.getUint32(4), halves.getUint32(0))
  }

  /** The bytes must not change until the message is sent. */
  raw(bytes: Uint8Array): void {
    if (bytes.length >= PIECE_BYTES_MIN) {
      this.cut()
      this.addPiece(bytes)
      return
    }
    this.reserve(bytes.length)
    this.start -= bytes.length
    this.slab.set(bytes, this.start)
  }

  /** Writes one byte for each character. */
  latin1(text: string): void {
    const { length } = text
    if (length >= PIECE_BYTES_MIN) return this.raw(Buffer.from(text, 'latin1'))
    this.reserve(length)
    this.start -= length
    const { slab, start } = this
    if (length > LOOP_CHARS_MAX) slab.write(text, start, 'latin1')
    else for (let at = 0; at < length; at++) slab[start + at] = text.charCodeAt(at)
  }

  /** Writes gRPC's prefix for all that is written so far, as one uncompressed message. */
  grpcPrefix(): void {
    const { length } = this
    this.reserve(5)
    this.start -= 5
    this.slab[this.start] = 0
    this.slab.writeUInt32BE(length, this.start + 1)
  }

  private varint(lowBits: number, highBits: number): void {
    this.reserve(VARINT_BYTES_MAX)
    const bits = highBits === 0 ? 32 - Math.clz32(lowBits) : 64 - Math.clz32(highBits)
    const { slab, start: end } = this
    this.start -= Math.ceil(bits / 7) || 1
    let low = lowBits
    let high = highBits
    for (let at = this.start; at < end - 1; at++) {
      slab[at] = low | 0x80
      low = (low >>> 7) | (high << 25)
      high >>>= 7
    }
    slab[end - 1] = low
  }

  private reserve(bytes: number): void {
    if (bytes <= this.start) return
    this.cut()
    const size = Math.min(SLAB_BYTES_MAX, Math.max(SLAB_BYTES_MIN, this.piecesBytes))
    this.slab = Buffer.allocUnsafeSlow(size)
    this.start = size
    this.end = size
  }

  private cut(): void {
    if (this.start < this.end) this.addPiece(this.slab.subarray(this.start, this.end))
    this.end = this.start
  }

  private addPiece(piece: Uint8Array): void {
    this.pieces.push(piece)
    this.piecesBytes += piece.length
  }
}
