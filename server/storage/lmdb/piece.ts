// Packs a flush into pieces for the writer thread. Buffers are transferred without a copy, and
// packing a piece at a time keeps the main thread responsive. The writer leaves the changes packed,
// since an object per key and value would double its cost per put.

import type { ByteString } from '../../base/bytes.ts'
import { type Changes, changeLength, endOf, keyAt, keyEnd, valueAt, writeChange } from './change.ts'
import type { Layer } from './layer.ts'

/** The size of a piece, which takes about 0.3 ms to pack. */
const PIECE_BYTES = 128 * 1024
/** The largest buffer that is kept for reuse; enough for a normal flush. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024

/** Changes to one state in key order. `offsets` locates each in `bytes` (change.ts). */
export type PackedChanges = {
  readonly bytes: Buffer
  readonly keys: readonly ByteString[]
  readonly offsets: readonly number[]
}

/** Yields all changes of a layer as pieces, in no order. The layer must not change meanwhile. */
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

/** Allocates outside the buffer pool, because the whole ArrayBuffer is transferred. */
function emptyPiece(length: number): Buffer<ArrayBuffer> {
  return Buffer.allocUnsafeSlow(Math.max(PIECE_BYTES, length))
}

const EMPTY = Buffer.alloc(0)
/** The buffer for the next flush of any store of this thread, so that an idle store keeps none. */
let spare = EMPTY

/**
 * Concatenates the pieces of a flush in a reused buffer. If kept separately, the pieces would
 * outlive V8's young generation, and tens of MB would wait for garbage collection.
 */
export class PieceBuffer {
  private buffer = EMPTY
  private length = 0

  add(piece: Uint8Array): void {
    if (this.buffer === EMPTY) {
      this.buffer = spare
      spare = EMPTY
    }
    const length = this.length + piece.length
    if (length > this.buffer.length) {
      const larger = Buffer.allocUnsafeSlow(2 * length)
      this.buffer.copy(larger, 0, 0, this.length)
      this.buffer = larger
    }
    this.buffer.set(piece, this.length)
    this.length = length
  }

  /** The pieces added since the last call. The view is valid until any instance's next `add`. */
  take(): Buffer {
    const bytes = this.buffer.subarray(0, this.length)
    const { length } = this.buffer
    if (length > spare.length && length <= KEPT_BYTES_MAX) spare = this.buffer
    this.buffer = EMPTY
    this.length = 0
    return bytes
  }
}

/** Sorts the packed changes by key. Avoids `map`, which V8 deoptimizes on arrays of this length. */
export function packedChanges(bytes: Buffer): PackedChanges {
  const found: { readonly key: ByteString; readonly at: number }[] = []
  for (let at = 0; at < bytes.length; at = endOf(bytes, at)) {
    found.push({ key: keyAt(bytes, at), at })
  }
  found.sort((one, other) => (one.key < other.key ? -1 : 1))
  const keys: ByteString[] = []
  const offsets: number[] = []
  for (const { key, at } of found) {
    keys.push(key)
    offsets.push(at)
  }
  return { bytes, keys, offsets }
}

export function unpacked({ bytes, keys, offsets }: PackedChanges): Changes {
  const offsetOf = (index: number): number => offsets[index] ?? 0
  return {
    keys,
    lengthAt: index => endOf(bytes, offsetOf(index)) - keyEnd(bytes, offsetOf(index)),
    valueAt: index => valueAt(bytes, offsetOf(index)),
  }
}
