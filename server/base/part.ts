// The checksum of one chunk of a replica's state. It is equal on all replicas that have applied the
// same slots, so a difference reveals divergence (replica/compare.ts).

import { type ByteString, fnv1aBytes, fnv1aKey } from './bytes.ts'
import type { StoreCursor } from './store.ts'

/**
 * Selects a chunk. `after` is the last key of the previous one, or '' at the start; `turn` counts
 * the chunks.
 */
export type PartAsked = { readonly after: ByteString; readonly turn: number }

/**
 * The result for one chunk. `sum` is the checksum, and `next` the chunk's last key, or '' at the
 * end of the store. A machine may also spread state that has no key order over consecutive chunks;
 * `turns` is how many chunks that takes (default 1).
 */
export type Part = { readonly sum: number; readonly next: ByteString; readonly turns?: number }

/** A cursor's current entry. `range` would first copy the unflushed changes of the whole range. */
export type ScannedEntry = Omit<StoreCursor, 'next'>

/** The limits of a chunk, which amount to about 2 ms of work. The last value may exceed them. */
const CHUNK_BYTES_MAX = 128 * 1024
const CHUNK_ENTRIES_MAX = 1000

/**
 * Checksums the leading entries, up to the size of a chunk. `seed` is the checksum of any other
 * state that the chunk should cover.
 */
export function partOf(entries: Iterable<ScannedEntry>, seed = 0): Part {
  let sum = seed
  let bytes = 0
  let count = 0
  for (const { key, source, start, end } of entries) {
    sum = fnv1aBytes(source, fnv1aKey(key, sum), start, end)
    bytes += key.length + end - start
    count += 1
    if (bytes >= CHUNK_BYTES_MAX || count === CHUNK_ENTRIES_MAX) return { sum, next: key }
  }
  return { sum, next: '' }
}

export function* entriesOf(cursor: StoreCursor): Generator<ScannedEntry> {
  while (cursor.next()) yield cursor
}
