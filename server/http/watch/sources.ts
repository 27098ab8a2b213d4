// Which groups are asked for changes: those of the configuration, and those that have left it and serve on until
// their shards have moved, which may take hours.

import { LIST_SHARDS } from '../../base/limits.ts'
import type { ShardkvGateway } from '../routes/kv-replies.ts'

export type FeedOptions = {
  readonly gateway: Pick<ShardkvGateway, 'ask'>
  readonly cluster: () => { readonly shards: number; readonly gids: readonly number[] }
  /** For so long a group is asked after its last shard has gone: it remembers what it did. */
  readonly departedMs?: number
}

export const ASKING = { deadlineMs: 2_000, isDirect: false }
const DEPARTED_MS = 30_000
const NO_KEYS = { type: 'list', from: '\0', to: '\0', limit: 1, hasValues: false } as const

export class Sources {
  private readonly options: FeedOptions
  /** gid → when it was last known to count, ms. */
  private readonly seenAt = new Map<number, number>()

  constructor(options: FeedOptions) {
    this.options = options
  }

  gids(): readonly number[] {
    const { cluster, departedMs = DEPARTED_MS } = this.options
    const now = performance.now()
    for (const gid of cluster().gids) this.seenAt.set(gid, now)
    return [...this.seenAt].filter(([, at]) => now - at < departedMs).map(([gid]) => gid)
  }

  onServing(gid: number): void {
    this.seenAt.set(gid, performance.now())
  }

  /** Each group tells with a list, also with an empty one, from whom it awaits shards. */
  async findGivers(): Promise<void> {
    const { gateway, cluster } = this.options
    const { shards } = cluster()
    const askOne = async (gid: number): Promise<void> => {
      for (let first = 0; first < shards; first += LIST_SHARDS) {
        const end = Math.min(shards, first + LIST_SHARDS)
        const { reply } = await gateway.ask({ ...NO_KEYS, gid, first, end }, ASKING)
        if (reply?.type !== 'listed') return
        for (const giver of reply.givers) this.onServing(giver)
      }
    }
    await Promise.all(this.gids().map(askOne))
  }
}
