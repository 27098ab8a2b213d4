// The last two previous owners of each shard, as a routing hint. A source serves a shard until the
// destination has it, so a previous owner is worth trying when the owner does not respond.

import { ByteReader, ByteWriter } from '../../base/bytes.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { PREVIOUS_OWNERS_KEY } from '../layout.ts'

export class PreviousOwners {
  /** shard → gids, the more recent first; 0: none. */
  private readonly owners = new Map<number, readonly [number, number]>()

  load(store: StoreReader): void {
    this.owners.clear()
    const reader = new ByteReader(store.get(PREVIOUS_OWNERS_KEY) ?? new Uint8Array())
    while (reader.remaining > 0) this.owners.set(reader.uint(), [reader.uint(), reader.uint()])
  }

  /** The most recent previous owner that is not in `except`; null if there is none. */
  of(shard: number, except: readonly number[]): number | null {
    return this.owners.get(shard)?.find(gid => gid !== 0 && !except.includes(gid)) ?? null
  }

  onConfig(before: Config, next: Config, transaction: StoreTransaction): void {
    let isChanged = false
    for (const [shard, gid] of before.shards.entries()) {
      if (gid === 0 || gid === next.shards[shard]) continue
      this.owners.set(shard, [gid, this.of(shard, [gid]) ?? 0])
      isChanged = true
    }
    if (!isChanged) return
    const writer = new ByteWriter()
    for (const [shard, [last, earlier]] of this.owners) writer.uint(shard).uint(last).uint(earlier)
    transaction.put(PREVIOUS_OWNERS_KEY, writer.done())
  }
}
