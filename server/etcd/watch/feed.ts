// Follows one keyspace's history with a long poll, and delivers it to the synced watchers. The feed
// waits only for its keyspace's turn and memory (../shares/). A watcher whose client does not read
// becomes unsynced (unsynced.ts).

import { assert } from '../../base/assert.ts'
import type { KeyspaceClient } from '../../client/keyspaces/keyspace-client.ts'
import { ShardglassError } from '../../client/problem.ts'
import type { Span } from '../../shardkv/keyspaces/calls.ts'
import { sizeOf } from '../pages.ts'
import { type Claim, onHeap } from '../shares/claim.ts'
import type { Lane } from '../shares/lanes.ts'
import type { Share } from '../shares/share.ts'
import { LEADERLESS_MS } from '../stream.ts'
import { coverOf } from './cover.ts'
import { type Query, type Read, type Revisions, Unsynced } from './unsynced.ts'
import { SharedChange, type Watcher } from './watcher.ts'
import { WatcherGroup } from './watcher-group.ts'

/** The timeout of a poll by HTTP is what finds a silent leader. */
const POLL_WAIT_MS = 5_000
/** A channel's pings do that for all its polls, so an idle keyspace costs almost nothing. */
const WATCHED_POLL_WAIT_MS = 50_000
const RETRY_MS = 100
/** The memory of a change's event and its encoding, beside its entries. */
const EVENT_BYTES = onHeap(300)

export class Feed {
  /** Synced watchers have been sent all their events up to this revision. */
  revision = 0
  /** Each is called whenever `revision` may have risen. */
  readonly listeners = new Set<() => void>()
  readonly client: KeyspaceClient
  /** While it polls, `revision` lags by about one round trip. */
  isPolling = false
  private readonly synced = new WatcherGroup()
  private readonly unsynced: Unsynced
  private readonly share: Share
  private readonly lane: Lane
  /** The revision up to which the last page has changes. It is above `revision` while they are sent. */
  private dispatched = 0
  /** The number of synced watchers that want previous values. */
  private wantingPrevious = 0
  /** It has the keys of all synced watchers, and only grows while the feed polls. */
  private cover: Span | null = null
  /** The span of the poll in flight, and the synced watchers whose keys it may lack. */
  private polled: Span | null = null
  private readonly uncovered = new Set<Watcher>()

  constructor(client: KeyspaceClient, share: Share) {
    this.client = client
    this.share = share
    this.lane = share.lanes.events
    this.unsynced = new Unsynced({
      lane: this.lane,
      claim: () => this.claim(),
      read: (query, from, held) => this.read(query, from, held),
      isSynced: (next, current) => this.isSynced(next, current),
      sync: (watcher, current) => this.sync(watcher, current),
      onUnavailable: watchers => this.onUnavailable(watchers),
      idle: ms => client.environment.idle(ms),
    })
  }

  /** For memory that all watchers of the keyspace have in common. */
  claim(): Claim {
    return this.share.accountOf(null).claim('watchers')
  }

  /** `current` is a revision that the keyspace has reached. */
  add(watcher: Watcher, current: number): void {
    if (this.isSynced(watcher.next, current)) this.sync(watcher, current)
    else this.unsync(watcher)
  }

  remove(watcher: Watcher): void {
    this.leave(watcher)
    this.unsynced.remove(watcher)
    watcher.state = 'ended'
  }

  private isSynced(next: number, current: number): boolean {
    return next > (this.isPolling ? this.dispatched : current)
  }

  private sync(watcher: Watcher, current: number): void {
    if (watcher.state === 'ended') return
    watcher.state = 'synced'
    watcher.wasSlow = false
    this.cover = coverOf(this.isPolling ? this.cover : null, watcher.span)
    if (coverOf(this.polled, watcher.span) !== this.polled) this.uncovered.add(watcher)
    this.synced.add(watcher)
    this.wantingPrevious += Number(watcher.request.prev_kv)
    if (!this.isPolling) {
      this.revision = current
      this.dispatched = current
      this.follow().catch(error => {
        for (const { owner } of [...this.synced]) owner.fail(error)
      })
    }
    watcher.owner.onAdvanced()
  }

  private leave(watcher: Watcher): void {
    if (!this.synced.delete(watcher)) return
    this.uncovered.delete(watcher)
    watcher.next = Math.max(watcher.next, this.revision + 1)
    this.wantingPrevious -= Number(watcher.request.prev_kv)
  }

  private unsync(watcher: Watcher): void {
    if (watcher.state === 'ended') return
    this.leave(watcher)
    watcher.state = 'unsynced'
    watcher.unsyncedAt = this.client.environment.nowMs()
    this.unsynced.add(watcher)
  }

  private async follow(): Promise<void> {
    this.isPolling = true
    try {
      // After a failure the poll does not wait, so that it shows whether the group is there.
      for (let hasFailed = false; this.synced.size > 0;) {
        const usualMs = this.client.hasWatchedPolls ? WATCHED_POLL_WAIT_MS : POLL_WAIT_MS
        const waitMs: number = hasFailed ? 0 : usualMs
        assert(this.cover !== null, 'synced watchers have a cover')
        this.polled = this.cover
        this.uncovered.clear()
        const query = { ...this.polled, wantsPrevious: this.wantingPrevious > 0, waitMs }
        using held = this.claim()
        let read = await this.read(query, this.revision + 1, held)
        if (read.type === 'failed' && read.failure === 'revisionTooLarge' && query.wantsPrevious) {
          // The watchers that want some of these previous values then read their own.
          query.wantsPrevious = false
          read = await this.read(query, this.revision + 1, held)
        }
        if (read.type === 'revisions') await this.dispatch(read, query.wantsPrevious)
        // Each watcher finds out for itself whether the failure ends it.
        else if (read.type === 'failed') for (const one of [...this.synced]) this.unsync(one)
        else if (waitMs === 0) await this.onUnavailable([...this.synced])
        hasFailed = read.type === 'unavailable'
      }
    } finally {
      this.isPolling = false
    }
  }

  private async dispatch({ changes, through }: Revisions, hasPrevious: boolean): Promise<void> {
    const { lane } = this
    assert(through >= this.revision, 'a feed never goes back')
    this.dispatched = through
    if (through > this.revision) for (const watcher of [...this.uncovered]) this.unsync(watcher)
    for (const [watcher, offered] of this.synced.offer(changes)) {
      if (lane.isBusy) await lane.turn()
      const own = watcher.select(offered, lane)
      if (watcher.state !== 'synced' || own.length === 0) continue
      const isLacking = watcher.request.prev_kv && !hasPrevious
      if (isLacking || watcher.owner.isCongested) this.unsync(watcher)
      else watcher.deliver(own, lane)
    }
    this.revision = through
    for (const listener of [...this.listeners]) listener()
  }

  private async onUnavailable(watchers: readonly Watcher[]): Promise<void> {
    for (const { owner } of watchers) owner.onLeaderless()
    await this.client.environment.idle(RETRY_MS)
  }

  /** Reads pages from revision `from` on, until they hold a whole revision or reach the end. */
  private async read(query: Query, from: number, held: Claim): Promise<Read> {
    const { client } = this
    held.resize(0)
    const changes: SharedChange[] = []
    for (let start = { revision: from, sub: 0 }; ;) {
      // The node keeps a share of the time for its response, which must leave it the whole wait.
      const spareMs = Math.max(LEADERLESS_MS, query.waitMs / 5)
      const deadlineAt = client.environment.nowMs() + query.waitMs + spareMs
      const result = await client
        .call({ type: 'changes', ...query, start }, { deadlineAt })
        .catch(error => (error instanceof ShardglassError ? null : Promise.reject(error)))
      if (result === null) return { type: 'unavailable' }
      if (result.type === 'failed') return result
      assert(result.type === 'changes', 'a poll returns changes')
      const { next, revision: current } = result
      const through = next.revision - 1
      const isPartial = through < from && next.sub > start.sub
      for (const change of result.changes)
        if (isPartial || change.entry.modRevision <= through) changes.push(new SharedChange(change))
      // A deposed leader may not have the revision that another has begun to return.
      if (through < from && !isPartial) return { type: 'revisions', changes: [], through, current }
      if (!isPartial) return { type: 'revisions', changes, through, current }
      const entries = result.changes.flatMap(({ entry, previous }) =>
        previous ? [entry, previous] : [entry],
      )
      held.add(sizeOf(entries) + EVENT_BYTES * result.changes.length)
      if (!held.fits) return { type: 'failed', failure: 'revisionTooLarge', compacted: from + 1 }
      start = next
    }
  }
}
