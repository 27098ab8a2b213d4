// Gets the pages of one survey from the groups that serve the shards, and remembers what could not
// be read. Each page takes a turn of the event loop, also if its shard is skipped.

import { setImmediate as turn } from 'node:timers/promises'
import type { SizesPage, SizesQuery } from '../../shardkv/kv/list-sizes.ts'
import { isProblem, type Problem } from '../gate/problem.ts'
import type { KvRoutesOptions } from '../routes/kv-replies.ts'
import { ShardLists } from '../routes/shard-lists.ts'
import type { SizesSource } from './sampler.ts'

type Sources = Pick<KvRoutesOptions, 'gateway' | 'cluster'>

/** A group counts as unavailable once a page has taken this fraction of the timeout. */
const PAGE_TIME = 0.2
const NO_KEYS = { type: 'list', from: '\0', to: '\0', limit: 1, hasValues: false } as const

export class GroupPages implements SizesSource {
  readonly shardCount: number
  readonly isHashed: boolean
  readonly lost = new Set<number>()
  /** gid → why a shard of that group was not read. The group is not asked again. */
  readonly unavailable = new Map<number, Problem>()
  /** A refusal that ends the survey. */
  refusal: Problem | null = null
  private readonly sources: Sources
  private readonly timeoutMs: number
  private readonly beganAt = performance.now()
  /** gid → the groups that have served its shards, such as the sources of unfinished moves. */
  private readonly servers = new Map<number, Set<number>>()

  constructor(sources: Sources, timeoutMs: number) {
    const { shards, partitioner = 'hash' } = sources.cluster()
    this.sources = sources
    this.timeoutMs = timeoutMs
    this.shardCount = shards
    this.isHashed = partitioner === 'hash'
  }

  elapsed(): number {
    return this.refusal === null ? (performance.now() - this.beganAt) / this.timeoutMs : 1
  }

  async read(shard: number, sizes: SizesQuery): Promise<SizesPage | null> {
    const owner = this.sources.cluster().owners?.[shard] ?? 0
    if (this.unavailable.has(owner) || this.lost.has(shard)) return turn(null)
    const servers = this.servers.getOrInsertComputed(owner, () => new Set())
    const query = { ...NO_KEYS, first: shard, end: shard + 1, sizes }
    const deadlineAt = performance.now() + PAGE_TIME * this.timeoutMs
    const lists = new ShardLists(this.sources, query, deadlineAt)
    const replies = await lists.read(servers)
    if (isProblem(replies)) {
      if (replies.code !== 'timeout' && replies.code !== 'no-group') this.refusal = replies
      else this.unavailable.set(owner, replies)
      return null
    }
    for (const gid of lists.servedBy) servers.add(gid)
    if (replies[0]?.lost !== undefined) this.lost.add(shard)
    return turn(replies[0]?.sizes ?? null)
  }
}
