// Catches up a resumed watch. It fetches from the groups the changes between the watch's cursor and
// the position of the node's shared feed of changes (cluster-feed.ts). Each shard switches to the
// feed as soon as it has caught up, so a group that is down delays only its own shards.

import { setMaxListeners } from 'node:events'
import type { Change } from '../../shardkv/watch/recent.ts'
import { FREE_BYTES } from '../responses/budget.ts'
import { entriesBytes } from '../responses/reservation.ts'
import type { ClusterFeed } from './cluster-feed.ts'
import { UNKNOWN } from './cursor.ts'
import { Positions } from './positions.ts'
import type { ResetReason } from './reset.ts'
import { type ChangesReply, sleep } from './sources.ts'

export type CatchUpClient = {
  /** Backpressure: nothing is fetched while this is false. */
  hasCapacity(): boolean
  onMissed(changes: readonly Change[]): void
  /** The shard has caught up to this version. The feed delivers its later changes. */
  onCaughtUp(shard: number, version: number): void
  /** The missed changes are no longer available, so the watch must start over. */
  onLost(reason: ResetReason): void
}

/** The longest pause between two fetches. The pause doubles while there is no progress. */
const PAUSE_MS_MAX = 250

export class CatchUp {
  private readonly feed: ClusterFeed
  private readonly client: CatchUpClient
  private readonly positions: Positions
  private readonly controller = new AbortController()
  /** gid → last pause in ms. Any progress resets all: the next change may be at another group. */
  private readonly pauses = new Map<number, number>()
  /** shard → when its group last sent missed changes, ms. */
  private readonly advancedAt = new Map<number, number>()
  /** The last reply was large. Such replies are dropped while the node's budget is exhausted. */
  private isLarge = false

  /** `from` lists pairs of shard and version. UNKNOWN means the shard's current version. */
  constructor(feed: ClusterFeed, from: Iterable<readonly [number, number]>, client: CatchUpClient) {
    this.feed = feed
    this.client = client
    this.positions = new Positions(feed.sources, from)
    // Each group adds an abort listener.
    setMaxListeners(0, this.controller.signal)
    void feed.sources.pollEach(gid => this.step(gid), this.controller.signal)
  }

  /** shard → version, for the shards that have not caught up yet. */
  get behind(): ReadonlyMap<number, number> {
    return this.positions.versions
  }

  /**
   * Whether the shard is unavailable. The feed's polls can time out behind the large replies of a
   * catch-up, so a group that keeps sending missed changes counts as available.
   */
  isStalled(shard: number): boolean {
    const { stalled, sources } = this.feed
    const advancedAt = this.advancedAt.get(shard) ?? Number.NEGATIVE_INFINITY
    return stalled.has(shard) && performance.now() - advancedAt > sources.stallMs
  }

  end(): void {
    this.controller.abort()
  }

  private async step(gid: number): Promise<void> {
    if (this.shouldFetch(gid)) await this.fetch(gid)
    const ms = Math.min(PAUSE_MS_MAX, 2 * (this.pauses.get(gid) ?? 1))
    this.pauses.set(gid, ms)
    await sleep(ms)
  }

  /**
   * Whether to fetch from the group now. Unavailable groups and shards are skipped: the feed
   * detects the end of an outage on behalf of all watches.
   */
  private shouldFetch(gid: number): boolean {
    const { sources } = this.feed
    if (this.awaitsRoom || !this.client.hasCapacity() || sources.isUnresponsive(gid)) return false
    return [...this.behind.keys()].some(shard => !this.isStalled(shard))
  }

  private get awaitsRoom(): boolean {
    return this.isLarge && this.feed.budget.isExhausted
  }

  private async fetch(gid: number): Promise<void> {
    const { signal } = this.controller
    const release = await this.feed.catchUpPermits(gid).acquire(signal)
    if (release === null || this.awaitsRoom) return release?.()
    const sentAt = performance.now()
    const request = { gid, after: this.positions.known(), isPatient: false }
    const reply = await this.feed.sources.changes({ type: 'changes', ...request })
    release()
    if (reply === null || signal.aborted) return
    this.isLarge = entriesBytes(reply.changes) > FREE_BYTES
    if (!this.awaitsRoom) this.take(gid, reply, sentAt)
  }

  private take(gid: number, reply: ChangesReply, sentAt: number): void {
    const { changes, lost } = this.positions.advance(gid, reply, sentAt)
    if (lost[0] !== undefined) return this.client.onLost(lost[0].reason)
    if (changes.length > 0) {
      this.pauses.clear()
      for (const { shard } of reply.served) this.advancedAt.set(shard, performance.now())
    }
    this.client.onMissed(changes)
    for (const { shard, version } of reply.served) {
      const fed = this.feed.versionOf(shard)
      if (this.behind.get(shard) !== version || fed === UNKNOWN || fed > version) continue
      this.positions.versions.delete(shard)
      this.client.onCaughtUp(shard, version)
    }
    if (this.behind.size === 0) this.end()
  }
}
