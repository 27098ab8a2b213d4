// A checksum of a shard's data and sessions that does not depend on their order. The destination
// can therefore compute it chunk by chunk, and the source from its store.

import { type ByteString, fnv1a, fnv1aBytes } from '../../base/bytes.ts'
import type { StoreReader } from '../../base/store.ts'
import { relativeKey, shardRangeAfter } from '../keyspace.ts'

/** The bytes read in one step: about two milliseconds of work. */
const STEP_BYTES = 128 * 1024
/** A multiplier that spreads an entry's hash over all bits of the checksum. */
const SPREAD = 0x9e3779b1

export class ShardChecksum {
  value = 0

  /** Adds one entry. `key` is the store key without the shard's prefix. */
  add(key: ByteString, value: Uint8Array): void {
    this.value = (this.value + entryHash(key, value)) >>> 0
  }

  remove(key: ByteString, value: Uint8Array): void {
    this.value = (this.value - entryHash(key, value)) >>> 0
  }

  /**
   * Adds about `steps` times STEP_BYTES of the shard's entries after key `after`. Returns the last
   * key added, or null at the end of the shard.
   */
  addFrom(store: StoreReader, shard: number, after: ByteString, steps = 1): ByteString | null {
    let bytes = 0
    for (const [storeKey, value] of store.range(shardRangeAfter(shard, after))) {
      const key = relativeKey(storeKey)
      this.add(key, value)
      bytes += key.length + value.length
      if (bytes >= steps * STEP_BYTES) return key
    }
    return null
  }
}

function entryHash(key: ByteString, value: Uint8Array): number {
  return Math.imul(fnv1aBytes(value, fnv1a(key)), SPREAD)
}
