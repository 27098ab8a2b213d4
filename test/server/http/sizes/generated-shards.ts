// Shards whose keys are computed from their numbers, read by the real scan in virtual time.

import { Pacer } from '../../../../server/base/pacer.ts'
import type { StoreRange } from '../../../../server/base/store.ts'
import type { SizesSource } from '../../../../server/http/sizes/sampler.ts'
import { type SizesQuery, sizesIn } from '../../../../server/shardkv/kv/list-sizes.ts'
import { dataKey, shardOfStoreKey } from '../../../../server/shardkv/layout.ts'
import { type Partitioner, shardOf } from '../../../../server/shardmaster/config/config.ts'

/** `#` in the pattern is the key's number. Series are given in key order, and must not interleave. */
export type Series = readonly [
  pattern: string,
  keys: number,
  size: number | ((at: number) => number),
]

const STORED = new Uint8Array(1 + 2 ** 20).fill(1)

export class GeneratedShards implements SizesSource {
  readonly shardCount: number
  readonly isHashed: boolean
  readonly lost = new Set<number>()
  /** The cost that fits into the timeout. */
  costMax = 5_000_000
  cost = 0
  largestPageCost = 0
  private readonly series
  private readonly sums = new Map<string, { keys: number; bytes: number }>()

  constructor(series: readonly Series[], shardCount = 64, partitioner: Partitioner = 'hash') {
    this.shardCount = shardCount
    this.isHashed = partitioner === 'hash'
    this.series = series.map(([pattern, keys, size]) => {
      const parts = pattern.split('#')
      const keyOf = (at: number) => parts.join(String(10_000_000 + at))
      const sizeOf = typeof size === 'number' ? () => size : size
      const shards = Array.from({ length: shardCount }, (): number[] => [])
      let bytes = 0
      for (let at = 0; at < keys; at++) {
        const key = keyOf(at)
        shards[shardOf(key, partitioner, shardCount)].push(at)
        bytes += key.length + sizeOf(at)
      }
      this.sums.set(pattern, { keys, bytes })
      return { keyOf, sizeOf, shards, last: keyOf(keys - 1) }
    })
  }

  /** The true size of the series whose patterns have this prefix. */
  exact(prefix: string): { keys: number; bytes: number } {
    const sum = { keys: 0, bytes: 0 }
    for (const [pattern, { keys, bytes }] of this.sums) {
      if (!pattern.startsWith(prefix)) continue
      sum.keys += keys
      sum.bytes += bytes
    }
    return sum
  }

  elapsed(): number {
    return this.cost / this.costMax
  }

  async read(shard: number, query: SizesQuery) {
    if (this.lost.has(shard)) return null
    const context = { store: this, pacer: new Pacer(), now: { micros: 0, wallMs: 0 } }
    const page = sizesIn({ shard, timeMs: 0 }, query, context)
    this.cost += page.cost
    this.largestPageCost = Math.max(this.largestPageCost, page.cost)
    return page
  }

  *range({ from, to }: StoreRange) {
    const shard = shardOfStoreKey(from)
    const start = from.slice(dataKey(shard, '').length)
    for (const { keyOf, sizeOf, shards, last } of this.series) {
      if (last < start) continue
      const numbers = shards[shard]
      let low = 0
      for (let high = numbers.length; low < high;) {
        const middle = (low + high) >>> 1
        if (keyOf(numbers[middle]) < start) low = middle + 1
        else high = middle
      }
      for (; low < numbers.length; low++) {
        const key = dataKey(shard, keyOf(numbers[low]))
        if (key >= to) return
        yield [key, STORED.subarray(0, 1 + sizeOf(numbers[low]))]
      }
    }
  }
}
