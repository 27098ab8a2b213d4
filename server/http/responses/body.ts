// A large response body, as a list of pieces that is never joined. Many responses can contain the
// same piece, and a piece can be encoded while it is sent.

/** A body up to this size is written at once, and a larger one in chunks of about this size. */
export const CHUNK_BYTES = 64 * 1024

/** Content that many responses may contain. The budget counts it once while it has holders. */
export type SharedPiece = {
  readonly text: string | Uint8Array
  /** The length of `text` in bytes. */
  readonly size: number
  holders: number
}

/** Content that is encoded chunk by chunk, because it is much smaller before that. */
export type LazyPiece = {
  /** The encoded length in bytes. */
  readonly size: number
  readonly source: Uint8Array
  chunks(): Iterable<Uint8Array>
}

export type Piece = string | Uint8Array | SharedPiece | LazyPiece

export class Body {
  /** Sending the body empties this list, so that an idle stream does not retain its last event. */
  readonly pieces: Piece[]
  readonly length: number

  constructor(pieces: Piece[]) {
    this.pieces = pieces
    this.length = pieces.reduce((sum: number, piece) => sum + sizeOf(piece), 0)
  }

  /** Yields the content in order. Small pieces are joined, and large ones are not copied. */
  *chunks(): Generator<Uint8Array> {
    let small: Uint8Array[] = []
    let bytes = 0
    for (const piece of this.pieces) {
      for (const part of partsOf(piece)) {
        const isLarge = part.length >= CHUNK_BYTES
        if (!isLarge) {
          small.push(part)
          bytes += part.length
          if (bytes < CHUNK_BYTES) continue
        }
        if (bytes > 0) yield Buffer.concat(small, bytes)
        small = []
        bytes = 0
        if (isLarge) yield part
      }
    }
    if (bytes > 0) yield Buffer.concat(small, bytes)
  }

  toString(): string {
    return this.pieces.map(textOf).join('')
  }
}

/** Returns pieces of text as one string if they are small, and otherwise as a `Body`. */
export function textBody(pieces: Piece[]): string | Body {
  const body = new Body(pieces)
  return body.length > CHUNK_BYTES ? body : body.toString()
}

/** The pieces of a JSON array's elements, with the commas between them. */
export function withCommas(elements: readonly Piece[]): Piece[] {
  const pieces: Piece[] = []
  for (const element of elements) {
    if (pieces.length > 0) pieces.push(',')
    pieces.push(element)
  }
  return pieces
}

function sizeOf(piece: Piece): number {
  if (typeof piece === 'string') return Buffer.byteLength(piece)
  return piece instanceof Uint8Array ? piece.length : piece.size
}

function* partsOf(piece: Piece): Generator<Uint8Array> {
  if (typeof piece === 'string') yield* partsOf(Buffer.from(piece))
  else if (piece instanceof Uint8Array) {
    for (let at = 0; at < piece.length; at += CHUNK_BYTES)
      yield piece.subarray(at, at + CHUNK_BYTES)
  } else yield* 'text' in piece ? partsOf(piece.text) : piece.chunks()
}

function textOf(piece: Piece): string {
  if (typeof piece === 'string') return piece
  if ('text' in piece) return textOf(piece.text)
  return Buffer.concat([...partsOf(piece)]).toString()
}
