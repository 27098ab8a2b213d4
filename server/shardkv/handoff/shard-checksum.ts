// A checksum of a shard's data and sessions that does not depend on their order. The destination
// can therefore compute it chunk by chunk, and the source from its store.

import { type ByteString, fnv1a, fnv1aBytes } from '../../base/bytes.ts'
import { KEY_COST } from '../../base/pacer.ts'
import type { Rules } from '../../base/rules.ts'
import type { StoreReader } from '../../base/store.ts'
import { packedChecksum } from '../../paxos/chunk.ts'
import { relativeKey, shardRangeAfter } from '../layout.ts'

/** A multiplier that spreads an entry's hash over all bits of the checksum. */
const SPREAD = 0x9e3779b1
/** From this size on, hashing a value by words saves more than its setup costs. */
const WORDS_BYTES_MIN = 256

export class ShardChecksum {
  value = 0
  /** Each algorithm has its own field in `installed`, so that unlike sums are never compared. */
  readonly field: 'sum' | 'wordSum'

  constructor({ movesInBulk }: Rules) {
    this.field = movesInBulk ? 'wordSum' : 'sum'
  }

  /** Adds one entry. `key` is the store key without the shard's prefix. */
  add(key: ByteString, value: Uint8Array): void {
    this.value = (this.value + this.hashOf(key, value)) >>> 0
  }

  remove(key: ByteString, value: Uint8Array): void {
    this.value = (this.value - this.hashOf(key, value)) >>> 0
  }

  /**
   * Adds the shard's entries after key `after`, up to a cost of about `costMax`. `last` is the last
   * key added, or null at the end of the shard.
   */
  addFrom(
    store: StoreReader,
    shard: number,
    after: ByteString,
    costMax: number,
  ): { readonly last: ByteString | null; readonly cost: number } {
    let cost = 0
    for (const [storeKey, value] of store.range(shardRangeAfter(shard, after))) {
      const key = relativeKey(storeKey)
      this.add(key, value)
      cost += KEY_COST + key.length + value.length
      if (cost >= costMax) return { last: key, cost }
    }
    return { last: null, cost }
  }

  private hashOf(key: ByteString, value: Uint8Array): number {
    const isByWords = this.field === 'wordSum' && value.length >= WORDS_BYTES_MIN
    return Math.imul((isByWords ? packedChecksum : fnv1aBytes)(value, fnv1a(key)), SPREAD)
  }
}
