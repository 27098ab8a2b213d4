// What groups last told of their shards, and of how moves go. Not part of the replicated state: it serves
// plans, and as evidence that the leader logs with a change. What is known of a shard goes with it,
// whichever group holds it.

import type { Message } from '../base/contract.ts'
import type { Config } from './config.ts'

type Poll = Extract<Message, { type: 'configPoll' }>

/** Keys, bytes and load of one shard, as groups report them with their polls. */
export type ShardSize = Poll['sizes'][number]
export type Pace = NonNullable<Poll['pace']>

export class ReportedSizes {
  /** `by`: the group that said so. */
  private readonly sizes = new Map<number, ShardSize & { readonly by: number }>()
  private readonly paces = new Map<number, Pace>()
  private keysTotal = 0

  /** The newest report of a shard counts. */
  take(by: number, { sizes, pace }: Pick<Poll, 'sizes' | 'pace'>, shardCount: number): void {
    if (pace !== undefined) this.paces.set(by, pace)
    for (const size of sizes) {
      if (!(size.shard >= 0 && size.shard < shardCount)) continue
      this.keysTotal += size.keys - (this.sizes.get(size.shard)?.keys ?? 0)
      this.sizes.set(size.shard, { ...size, by })
    }
  }

  of(shard: number): ShardSize | null {
    return this.sizes.get(shard) ?? null
  }

  /** How the group expects a move to go; null: it has not said. */
  paceOf(gid: number): Pace | null {
    return this.paces.get(gid) ?? null
  }

  /** Keys in all shards that were reported; null when none was. */
  keys(): number | null {
    return this.sizes.size === 0 ? null : this.keysTotal
  }

  /** Whether each shard was last reported by its owner: none is on its way. */
  isSettled({ shards }: Pick<Config, 'shards'>): boolean {
    return shards.every((gid, shard) => this.sizes.get(shard)?.by === gid)
  }
}
