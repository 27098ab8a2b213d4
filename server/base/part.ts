// The checksum of one chunk of a replica's state. It is equal on all replicas that have applied the
// same slots, so a difference reveals divergence (replica/compare.ts).

import { type ByteString, fnv1a, fnv1aBytes } from './bytes.ts'
import type { StoreEntry } from './store.ts'

/**
 * Selects a chunk. `after` is the last key of the previous one, or '' at the start; `turn` counts
 * the chunks.
 */
export type PartAsked = { readonly after: ByteString; readonly turn: number }

/**
 * `sum` is the checksum, and `next` the chunk's last key, or '' at the end. `turns` is the number
 * of consecutive chunks that together cover the unordered part of the state; default 1.
 */
export type Part = { readonly sum: number; readonly next: ByteString; readonly turns?: number }

/** About 2 ms of work. The last value may exceed it. */
const BYTES = 128 * 1024
const ENTRIES = 1000

/**
 * The checksum of the leading entries, up to the size of a chunk. `seed` covers any other state.
 */
export function partOf(entries: Iterable<StoreEntry>, seed = 0): Part {
  let sum = seed
  let bytes = 0
  let count = 0
  for (const [key, value] of entries) {
    sum = fnv1aBytes(value, fnv1a(key, sum))
    bytes += key.length + value.length
    count += 1
    if (bytes >= BYTES || count === ENTRIES) return { sum, next: key }
  }
  return { sum, next: '' }
}
