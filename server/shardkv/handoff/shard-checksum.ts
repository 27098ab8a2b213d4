// All that a shard holds, data and sessions, as one number, in whatever order it is looked at: so its taker
// can make it of what comes, part by part, and its giver of its own store.

import { type ByteString, fnv1a, fnv1aBytes } from '../../base/bytes.ts'
import type { StoreReader } from '../../base/store.ts'
import { relativeKey, shardRangeAfter } from '../keyspace.ts'

/** Read in one step: two milliseconds' work. */
const STEP_BYTES = 128 * 1024
/** Spreads the bits of one entry over all of the sum. */
const SPREAD = 0x9e3779b1

export class ShardSum {
  value = 0

  /** `key` is relative to the shard. */
  add(key: ByteString, value: Uint8Array): void {
    this.value = (this.value + weightOf(key, value)) >>> 0
  }

  remove(key: ByteString, value: Uint8Array): void {
    this.value = (this.value - weightOf(key, value)) >>> 0
  }

  /** What follows `after`, up to the work of so many steps; returns where it ended, null at the end of the shard. */
  addFrom(store: StoreReader, shard: number, after: ByteString, steps = 1): ByteString | null {
    let bytes = 0
    for (const [place, value] of store.range(shardRangeAfter(shard, after))) {
      const key = relativeKey(place)
      this.add(key, value)
      bytes += key.length + value.length
      if (bytes >= steps * STEP_BYTES) return key
    }
    return null
  }
}

function weightOf(key: ByteString, value: Uint8Array): number {
  return Math.imul(fnv1aBytes(value, fnv1a(key)), SPREAD)
}
