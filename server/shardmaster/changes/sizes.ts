// The shard sizes and copy rates that groups last reported. Not replicated: plans use them, and the
// leader logs the values that a change depends on. Sizes are kept per shard, so they survive a
// move.

import type { Message } from '../../base/contract.ts'
import type { Config } from '../config/config.ts'

type Poll = Extract<Message, { type: 'configPoll' }>

/** Keys, bytes and load of one shard, as its group reports them in configuration polls. */
export type ShardSize = Poll['sizes'][number]
/** The copy rate and the pause of requests that a group expects of a shard move. */
export type Pace = NonNullable<Poll['pace']>

/** The keys as clients count them, without the further rows of keyspaces; null if not reported. */
export function clientKeysOf(size: ShardSize | null): number | null {
  return size?.clientKeys ?? size?.keys ?? null
}

export class ReportedSizes {
  /** Shard → its last reported size, and the group that reported it (`by`). */
  private readonly sizes = new Map<number, ShardSize & { readonly by: number }>()
  private readonly paces = new Map<number, Pace>()
  private keysTotal = 0

  /** Records the report of group `by`. A shard's newest report replaces earlier ones. */
  take(by: number, { sizes, pace }: Pick<Poll, 'sizes' | 'pace'>, shardCount: number): void {
    if (pace !== undefined) this.paces.set(by, pace)
    for (const size of sizes) {
      if (!(size.shard >= 0 && size.shard < shardCount)) continue
      this.keysTotal += (clientKeysOf(size) ?? 0) - (clientKeysOf(this.of(size.shard)) ?? 0)
      this.sizes.set(size.shard, { ...size, by })
    }
  }

  of(shard: number): ShardSize | null {
    return this.sizes.get(shard) ?? null
  }

  /** The copy rate and pause that the group expects of a move; null if it has not reported them. */
  paceOf(gid: number): Pace | null {
    return this.paces.get(gid) ?? null
  }

  /** The total of keys in all reported shards; null if no shard was reported. */
  keys(): number | null {
    return this.sizes.size === 0 ? null : this.keysTotal
  }

  /** Whether each shard was last reported by its owner, so that no handoff is in progress. */
  isSettled({ shards }: Pick<Config, 'shards'>): boolean {
    return shards.every((gid, shard) => this.sizes.get(shard)?.by === gid)
  }
}
