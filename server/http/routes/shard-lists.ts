// Collects the groups' key lists for a range of shards, and stops as soon as every shard is
// covered. A group that is down therefore delays only the lists that need it. No group covers a
// shard while it changes owner, or while a transaction locks a key of the page; the groups are then
// queried again.

import { setTimeout as pause } from 'node:timers/promises'
import { missingDataText } from '../../shardkv/config/missing-data.ts'
import type { ListRequest } from '../../shardkv/kv/operation.ts'
import type { ListedReply } from '../../shardkv/wire/reply.ts'
import { type Problem, problem } from '../gate/problem.ts'
import { KEY_LOCKED, type KvRoutesOptions, RESTORING, shedProblem } from './kv-replies.ts'

type Sources = Pick<KvRoutesOptions, 'gateway' | 'cluster' | 'retryMs'>
type Query = Omit<ListRequest, 'gid' | 'asOf'>

const RETRY_MS = 20
/** How long a round waits for an unresponsive group, whose shards may have moved to the others. */
const ROUND_MS = 500

export class ShardLists {
  /** The groups whose replies cover a shard. */
  readonly servedBy = new Set<number>()
  private readonly sources: Sources
  private readonly query: Query
  private readonly deadlineAt: number
  private readonly retriesEndAt: number
  private readonly replies: ListedReply[] = []
  private readonly covered = new Set<number>()
  /** The groups with a request in flight. */
  private readonly pending = new Set<number>()
  /** Sources of unfinished handoffs; they may have left the configuration. */
  private readonly handoffSources = new Set<number>()
  /**
   * gid → slot, for each group whose last response met a transaction's lock. The retry sends the
   * slot as `asOf`, so that it does not wait for later locks.
   */
  private readonly locked = new Map<number, number>()
  private isRestoring = false
  /** The error text for a group whose data is missing. */
  private missing: string | null = null
  /** Set once a group's admission has refused the request. */
  private retryAfterMs: number | undefined
  private endRound: () => void = () => undefined

  /** `deadlineAt` is in ms of `performance.now()`. */
  constructor(sources: Sources, query: Query, deadlineAt: number) {
    this.sources = sources
    this.query = query
    this.deadlineAt = deadlineAt
    this.retriesEndAt = performance.now() + (sources.retryMs ?? Number.POSITIVE_INFINITY)
  }

  /**
   * Queries the groups until their replies cover all shards. A shard that moved meanwhile may be in
   * two replies. The groups in `likely` are asked at once, beside the shards' owners.
   */
  async read(likely: Iterable<number> = []): Promise<readonly ListedReply[] | Problem> {
    const { first, end } = this.query
    const { gids, owners } = this.sources.cluster()
    const expected = new Set(owners?.slice(first, end) ?? gids)
    await this.round([...gids.filter(gid => expected.has(gid)), ...likely])
    for (let hasAskedAll = false; !this.isCovered; hasAskedAll = true) {
      // A retry could mix responses from before and after the restore.
      if (this.isRestoring) return problem('restoring', RESTORING)
      if (this.retryAfterMs !== undefined) return shedProblem(this.retryAfterMs)
      if (performance.now() + RETRY_MS >= this.deadlineAt) return this.failure()
      // After the last retry, only the calls in flight are awaited.
      const mayRetry = !hasAskedAll || performance.now() < this.retriesEndAt
      if (!mayRetry && this.pending.size === 0) return this.failure()
      await pause(RETRY_MS)
      const { gids: all } = this.sources.cluster()
      await this.round(mayRetry ? [...all, ...this.handoffSources, ...this.previousOwners()] : [])
    }
    return this.replies
  }

  /**
   * Yields the previous owners of uncovered shards. They may still hold the data, and a new owner
   * that never started cannot name them in a reply.
   */
  private *previousOwners(): Generator<number> {
    const { sourceOf } = this.sources.cluster()
    for (let shard = this.query.first; shard < this.query.end; shard++) {
      const gid = this.covered.has(shard) ? null : (sourceOf?.(shard) ?? null)
      if (gid !== null) yield gid
    }
  }

  private get isCovered(): boolean {
    return this.covered.size >= this.query.end - this.query.first
  }

  private async round(gids: readonly number[]): Promise<void> {
    if (this.isCovered) return
    const deadlineMs = Math.max(1, this.deadlineAt - performance.now())
    const timer = setTimeout(() => this.endRound(), Math.min(ROUND_MS, deadlineMs))
    await new Promise<void>((resolve, reject) => {
      this.endRound = resolve
      for (const gid of gids) if (!this.pending.has(gid)) this.call(gid, deadlineMs).catch(reject)
      if (this.pending.size === 0) resolve()
    }).finally(() => clearTimeout(timer))
  }

  private async call(gid: number, deadlineMs: number): Promise<void> {
    const asOf = this.locked.get(gid)
    const request = { ...this.query, gid, ...(asOf === undefined ? {} : { asOf }) }
    this.pending.add(gid)
    const routing = { deadlineMs, retryMs: this.retriesEndAt - performance.now(), isDirect: false }
    const { reply } = await this.sources.gateway.call(request, routing)
    this.pending.delete(gid)
    this.isRestoring ||= reply?.type === 'restoring'
    if (reply?.type === 'noGroup' && reply.missing !== undefined) {
      this.missing = missingDataText(reply.missing, reply.config === 0)
    }
    if (reply?.type === 'overloaded') this.retryAfterMs ??= reply.retryAfterMs
    if (reply?.type === 'listed') this.take(gid, reply)
    if (this.isCovered || this.pending.size === 0) this.endRound()
  }

  private take(gid: number, reply: ListedReply): void {
    if (reply.lockedAsOf === undefined) this.locked.delete(gid)
    else this.locked.set(gid, reply.lockedAsOf)
    for (const source of reply.givers) this.handoffSources.add(source)
    if (reply.shards.every(shard => this.covered.has(shard))) return
    this.replies.push(reply)
    this.servedBy.add(gid)
    for (const shard of reply.shards) this.covered.add(shard)
  }

  private failure(): Problem {
    if (this.locked.size > 0) return problem('key-locked', KEY_LOCKED)
    if (this.missing !== null) return problem('no-group', this.missing)
    let shard = this.query.first
    while (this.covered.has(shard)) shard += 1
    return problem('timeout', `the group that serves shard ${shard} did not respond in time`)
  }
}
