// A round of changes on its way to the writer thread, in pieces: packed bytes can be handed over
// without a copy, and packing a few at a time does not hold up the main thread. They stay packed there:
// an object for each key and value was half of what a put of one of many keys cost the writer.

import type { ByteString } from '../../base/bytes.ts'
import { type Changes, changeLength, endOf, keyAt, keyEnd, valueAt, writeChange } from './change.ts'
import type { Layer } from './layer.ts'

/** Packed in about 0.3 ms. */
const PIECE_BYTES = 128 * 1024
/** Enough for a usual round. */
const ROOM_KEPT_BYTES = 16 * 1024 * 1024

/** Changes to one state in the order of their keys. Each begins at its place (change.ts). */
export type PackedChanges = {
  readonly bytes: Buffer
  readonly keys: readonly ByteString[]
  readonly places: readonly number[]
}

/** All changes of a layer, in no order; the layer must not change meanwhile. */
export function* packPieces(layer: Layer): Generator<Buffer<ArrayBuffer>> {
  let piece = emptyPiece(0)
  let at = 0
  for (const entry of layer.entries()) {
    const length = changeLength(entry)
    if (at + length > piece.length) {
      if (at > 0) yield piece.subarray(0, at)
      piece = emptyPiece(length)
      at = 0
    }
    at = writeChange(piece, at, entry)
  }
  if (at > 0) yield piece.subarray(0, at)
}

/** Not of the buffers' pool: its memory is handed over as a whole. */
function emptyPiece(length: number): Buffer<ArrayBuffer> {
  return Buffer.allocUnsafeSlow(Math.max(PIECE_BYTES, length))
}

/**
 * The pieces of a round, one behind the other in memory that serves the next round again. Kept as they come they would
 * outlive the young generation, and tens of MB of them would wait to be collected.
 */
export class Gathered {
  private room = Buffer.alloc(0)
  private length = 0

  add(piece: Uint8Array): void {
    const length = this.length + piece.length
    if (length > this.room.length) {
      const larger = Buffer.allocUnsafeSlow(2 * length)
      this.room.copy(larger, 0, 0, this.length)
      this.room = larger
    }
    this.room.set(piece, this.length)
    this.length = length
  }

  /** All since the last time; it holds until the next piece is added. */
  take(): Buffer {
    const bytes = this.room.subarray(0, this.length)
    if (this.room.length > ROOM_KEPT_BYTES) this.room = Buffer.alloc(0)
    this.length = 0
    return bytes
  }
}

/** Without `map`: V8 throws its compiled code away at each array of a whole round's length. */
export function packedChanges(bytes: Buffer): PackedChanges {
  const found: { readonly key: ByteString; readonly at: number }[] = []
  for (let at = 0; at < bytes.length; at = endOf(bytes, at)) {
    found.push({ key: keyAt(bytes, at), at })
  }
  found.sort((one, other) => (one.key < other.key ? -1 : 1))
  const keys: ByteString[] = []
  const places: number[] = []
  for (const { key, at } of found) {
    keys.push(key)
    places.push(at)
  }
  return { bytes, keys, places }
}

export function unpacked({ bytes, keys, places }: PackedChanges): Changes {
  const placeOf = (index: number): number => places[index] ?? 0
  return {
    keys,
    lengthAt: index => endOf(bytes, placeOf(index)) - keyEnd(bytes, placeOf(index)),
    valueAt: index => valueAt(bytes, placeOf(index)),
  }
}
