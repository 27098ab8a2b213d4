// The number of client sessions in each shard, for status and metrics only. Sessions are counted
// when the state is loaded, and the counts are then updated with each change.

import type { StoreReader } from '../../base/store.ts'
import { sessionRangeAfter } from '../layout.ts'

export class SessionCounts {
  private readonly counts = new Map<number, number>()

  load(store: StoreReader, shards: Iterable<number>): void {
    this.counts.clear()
    for (const shard of shards) {
      let count = 0
      for (const _ of store.range({ ...sessionRangeAfter(shard, ''), isForKeys: true })) count += 1
      this.add(shard, count)
    }
  }

  add(shard: number, count: number): void {
    this.counts.set(shard, (this.counts.get(shard) ?? 0) + count)
  }

  get total(): number {
    let total = 0
    for (const count of this.counts.values()) total += count
    return total
  }
}
