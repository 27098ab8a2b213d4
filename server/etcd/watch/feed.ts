// Follows one keyspace's history with a long poll, and delivers it to the watchers that are level
// with it. The feed waits for nobody. A watcher that began in the past, or whose client does not read,
// is behind: it holds no events, and reads its own pages once its client is ready.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import type { KeyspaceClient } from '../../client/keyspaces/keyspace-client.ts'
import { ShardglassError } from '../../client/problem.ts'
import { type ChangesCall, type Span, spanOfPrefix } from '../../shardkv/keyspaces/calls.ts'
import { LEAST_LIMITS } from '../../shardkv/keyspaces/limits.ts'
import { Holding, SMALL_BYTES, sizeOf } from '../pages.ts'
import { LEADERLESS_MS } from '../stream.ts'
import { SharedChange, type Unreadable, type Watcher } from './watcher.ts'

/** The changes of whole revisions, up to `through`. `current` is the keyspace's revision. */
type Revisions = {
  readonly type: 'revisions'
  readonly changes: readonly SharedChange[]
  readonly through: number
  readonly current: number
}
type Read =
  Revisions | (Unreadable & { readonly type: 'failed' }) | { readonly type: 'unavailable' }
type Query = Span & Pick<ChangesCall, 'wantsPrevious' | 'waitMs'>

const POLL_WAIT_MS = 5_000
const RETRY_MS = 100
/** The watchers of one keyspace that read their own pages at once. */
const CATCH_UPS_MAX = 4

export class Feed {
  /** Live watchers have been sent all their events up to this revision. */
  revision = 0
  /** Each is called whenever `revision` may have risen. */
  readonly listeners = new Set<() => void>()
  readonly client: KeyspaceClient
  private readonly live = new Set<Watcher>()
  /** The live watchers of single keys, and the others. */
  private readonly byKey = new Map<ByteString, Set<Watcher>>()
  private readonly ranged = new Set<Watcher>()
  private wantingPrevious = 0
  private isPolling = false
  private catchUps = 0
  private readonly waitingTurns = new Fifo<() => void>()

  constructor(client: KeyspaceClient) {
    this.client = client
  }

  /** `current` is a revision that the keyspace has reached. */
  add(watcher: Watcher, current: number): void {
    if (!this.join(watcher, current)) this.startCatchUp(watcher)
  }

  remove(watcher: Watcher): void {
    this.leave(watcher)
    watcher.state = 'ended'
  }

  private join(watcher: Watcher, current: number): boolean {
    if (watcher.next <= (this.isPolling ? this.revision : current)) return false
    const { key, range_end: end, prev_kv: wantsPrevious } = watcher.request
    watcher.state = 'live'
    this.live.add(watcher)
    this.wantingPrevious += Number(wantsPrevious)
    if (end !== '') this.ranged.add(watcher)
    else this.byKey.set(key, (this.byKey.get(key) ?? new Set()).add(watcher))
    if (!this.isPolling) {
      this.revision = current
      this.follow().catch(error => {
        for (const { owner } of [...this.live]) owner.fail(error)
      })
    }
    watcher.owner.onAdvanced()
    return true
  }

  private leave(watcher: Watcher): void {
    if (!this.live.delete(watcher)) return
    const { key, prev_kv: wantsPrevious } = watcher.request
    watcher.state = 'behind'
    watcher.next = Math.max(watcher.next, this.revision + 1)
    this.wantingPrevious -= Number(wantsPrevious)
    this.ranged.delete(watcher)
    const ofKey = this.byKey.get(key)
    if (ofKey?.delete(watcher) && ofKey.size === 0) this.byKey.delete(key)
  }

  private fallBehind(watcher: Watcher): void {
    this.leave(watcher)
    this.startCatchUp(watcher)
  }

  private async follow(): Promise<void> {
    this.isPolling = true
    try {
      // After a failure the poll does not wait, so that it shows whether the group is there.
      for (let waitMs = POLL_WAIT_MS; this.live.size > 0;) {
        const query = { from: '', to: '', wantsPrevious: this.wantingPrevious > 0, waitMs }
        let read = await this.read(query, this.revision + 1)
        if (read.type === 'failed' && read.failure === 'revisionTooLarge' && query.wantsPrevious) {
          // The watchers that want some of these previous values then read their own.
          query.wantsPrevious = false
          read = await this.read(query, this.revision + 1)
        }
        if (read.type === 'revisions') this.dispatch(read, query.wantsPrevious)
        // Each watcher finds out for itself whether the failure ends it.
        else if (read.type === 'failed') for (const one of [...this.live]) this.fallBehind(one)
        else if (waitMs === 0) await this.onUnavailable([...this.live])
        waitMs = read.type === 'unavailable' ? 0 : POLL_WAIT_MS
      }
    } finally {
      this.isPolling = false
    }
  }

  private dispatch({ changes, through }: Revisions, hasPrevious: boolean): void {
    const matched = new Map<Watcher, SharedChange[]>()
    const offer = (watcher: Watcher, change: SharedChange): void => {
      if (!watcher.wants(change)) return
      const known = matched.get(watcher)
      if (known === undefined) matched.set(watcher, [change])
      else known.push(change)
    }
    for (const change of changes) {
      for (const watcher of this.ranged) offer(watcher, change)
      for (const watcher of this.byKey.get(change.change.entry.key) ?? []) offer(watcher, change)
    }
    for (const [watcher, own] of matched) {
      if (watcher.state !== 'live') continue
      const isLacking = watcher.request.prev_kv && !hasPrevious
      if (isLacking || watcher.owner.isCongested) this.fallBehind(watcher)
      else watcher.deliver(own)
    }
    assert(through >= this.revision, 'a feed never goes back')
    this.revision = through
    for (const listener of [...this.listeners]) listener()
  }

  private startCatchUp(watcher: Watcher): void {
    watcher.behindAt = this.client.environment.nowMs()
    this.catchUp(watcher).catch(error => watcher.owner.fail(error))
  }

  private async catchUp(watcher: Watcher): Promise<void> {
    const { owner, span, request } = watcher
    const isBehind = (): boolean => watcher.state === 'behind'
    const query = { ...widened(span), wantsPrevious: request.prev_kv, waitMs: 0 }
    let wasSlow = false
    while (isBehind()) {
      wasSlow ||= owner.isCongested
      await owner.drained()
      const read = await this.inTurn(async () =>
        isBehind() && !owner.isCongested ? this.read(query, watcher.next) : null,
      )
      if (read === null || !isBehind()) continue
      if (read.type === 'unavailable') await this.onUnavailable([watcher])
      else if (read.type === 'failed') owner.end(watcher, read, wasSlow)
      else {
        watcher.deliver(read.changes.filter(change => watcher.wants(change)))
        watcher.next = Math.max(watcher.next, read.through + 1)
        if (isBehind()) this.join(watcher, read.current)
      }
    }
  }

  private async onUnavailable(watchers: readonly Watcher[]): Promise<void> {
    for (const { owner } of watchers) owner.onLeaderless()
    await this.client.environment.idle(RETRY_MS)
  }

  private async inTurn<T>(work: () => Promise<T>): Promise<T> {
    if (this.catchUps < CATCH_UPS_MAX) this.catchUps += 1
    else await new Promise<void>(resolve => this.waitingTurns.push(resolve))
    try {
      return await work()
    } finally {
      const next = this.waitingTurns.shift()
      if (next === undefined) this.catchUps -= 1
      else next()
    }
  }

  private read(query: Query, from: number): Promise<Read> {
    const held = new Holding(this)
    return this.readPages(query, from, held).finally(() => held.resize(0))
  }

  /** Reads pages from revision `from` on, until they hold a whole revision or reach the end. */
  private async readPages(query: Query, from: number, held: Holding): Promise<Read> {
    const { client } = this
    const changes: SharedChange[] = []
    for (let start = { revision: from, sub: 0 }; ;) {
      const deadlineAt = client.environment.nowMs() + query.waitMs + LEADERLESS_MS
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
      if (!held.resize(held.bytes + sizeOf(entries)) && held.bytes > SMALL_BYTES)
        return { type: 'failed', failure: 'revisionTooLarge', compacted: from + 1 }
      start = next
    }
  }
}

/** A span around this one whose bounds a host of any cluster version takes. */
function widened({ from, to }: Span): Span {
  const { keyBytes } = LEAST_LIMITS
  const end = to.length > keyBytes ? spanOfPrefix(to.slice(0, keyBytes)).to : to
  return { from: from.slice(0, keyBytes), to: end }
}
