// Serves the watchers that are behind their feed, because they began in the past or their client did
// not read. They hold no events. Those that need the same revision next form a cohort, which reads
// each page of the history once, and takes in the cohorts that it overtakes.
//
// Two readers take turns. One always serves the lowest cohort, and so merges all in one pass over the
// history. The other goes round, so that a watcher that is barely behind need not wait for that pass.
//
// etcd's clients resume their watchers one after another. While those keep coming, the cohorts that
// are far behind wait: their pages would be read again, and each delays the next watcher's creation.

import btree from 'sorted-btree'
import { assert } from '../../base/assert.ts'
import type { ChangesCall, Span } from '../../shardkv/keyspaces/calls.ts'
import type { Claim } from '../shares/claim.ts'
import type { Lane } from '../shares/lanes.ts'
import { coverOf } from './cover.ts'
import type { SharedChange, Unreadable, Watcher } from './watcher.ts'
import { WatcherGroup } from './watcher-group.ts'

/** The changes of whole revisions, up to `through`. `current` is the keyspace's revision. */
export type Revisions = {
  readonly type: 'revisions'
  readonly changes: readonly SharedChange[]
  readonly through: number
  readonly current: number
}
export type Read =
  Revisions | (Unreadable & { readonly type: 'failed' }) | { readonly type: 'unavailable' }
export type Query = Span & Pick<ChangesCall, 'wantsPrevious' | 'waitMs'>

export type History = {
  readonly lane: Lane
  claim(): Claim
  /** The changes count in `held`. */
  read(query: Query, from: number, held: Claim): Promise<Read>
  /** Whether a watcher that needs this revision next is synced. `current` is the keyspace's. */
  isSynced(next: number, current: number): boolean
  sync(watcher: Watcher, current: number): void
  /** Tells these watchers that the group does not respond, and pauses. */
  onUnavailable(watchers: readonly Watcher[]): Promise<void>
  idle(ms: number): Promise<void>
}

type Cohort = {
  /** Every member has all its events before this revision. A member's own `next` may be lower. */
  next: number
  readonly watchers: WatcherGroup
}

type Reader = 'lowest' | 'rotating'

const READERS: readonly Reader[] = ['lowest', 'rotating']
/** Watchers keep coming until none has come for this long. etcd serves its unsynced ones this often. */
const GATHER_MS = 100
/** Once cohorts have waited so many times GATHER_MS, they get a page after each further time. */
const GATHERS_MAX = 20
const NO_FLOOR = -1

export class Unsynced {
  private readonly history: History
  /** A watcher that waits for its client, or reads alone, has no cohort. */
  private readonly cohortOf = new Map<Watcher, Cohort>()
  /** The cohorts that no reader is serving, by their `next`. */
  private readonly waiting = new btree.default<number, Cohort>()
  /** It covers every member of a cohort. It is replaced, never changed, when one needs more. */
  private query: Query | null = null
  /** The running readers, each with the least `next` of the watchers added since it last looked. */
  private readonly busy = new Map<Reader, number>()
  /** The `next` of the cohort that the rotating reader took last. */
  private rotation = Number.POSITIVE_INFINITY
  /** Each reader leaves out the cohorts whose `next` is at most this. */
  private readonly floors = { lowest: NO_FLOOR, rotating: NO_FLOOR }
  /** The pauses since there last was no cohort. */
  private gathers = 0
  /** A watcher has come below the floors during this pause. */
  private hasArrivals = false
  /** The last of the reads that watchers do alone. They take turns, since each may be large. */
  private lastAlone: Promise<void> = Promise.resolve()

  constructor(history: History) {
    this.history = history
  }

  add(watcher: Watcher): void {
    if (this.cohortOf.size === 0) {
      this.gathers = 0
      this.floors.rotating = this.floors.lowest
    }
    this.hasArrivals ||= watcher.next <= this.floors.lowest
    for (const [reader, least] of this.busy) this.busy.set(reader, Math.min(least, watcher.next))
    this.enqueue(watcher)
  }

  private enqueue(watcher: Watcher): void {
    if (watcher.state !== 'unsynced') return
    if (watcher.owner.isCongested) return this.pause(watcher)
    const { next } = watcher
    const cohort = this.waiting.get(next) ?? { next, watchers: new WatcherGroup() }
    this.waiting.set(next, cohort)
    this.enter(watcher, cohort)
    this.query = covering(this.query, watcher)
    this.startReaders()
  }

  private startReaders(): void {
    for (const reader of READERS) if (!this.busy.has(reader)) void this.run(reader)
  }

  /** Afterwards the watcher's own `next` is exact. */
  remove(watcher: Watcher): void {
    const cohort = this.cohortOf.get(watcher)
    if (cohort === undefined) return
    this.cohortOf.delete(watcher)
    cohort.watchers.delete(watcher)
    watcher.next = Math.max(watcher.next, cohort.next)
    if (cohort.watchers.size === 0 && this.waiting.get(cohort.next) === cohort)
      this.waiting.delete(cohort.next)
  }

  private enter(watcher: Watcher, cohort: Cohort): void {
    cohort.watchers.add(watcher)
    this.cohortOf.set(watcher, cohort)
  }

  private merge(source: Cohort, target: Cohort): void {
    for (const watcher of this.dissolve(source)) this.enter(watcher, target)
  }

  private dissolve({ watchers }: Cohort): readonly Watcher[] {
    const members = [...watchers]
    for (const watcher of members) this.remove(watcher)
    return members
  }

  private async run(reader: Reader): Promise<void> {
    this.busy.set(reader, Number.POSITIVE_INFINITY)
    for (let cohort = this.take(reader); cohort !== undefined; cohort = this.take(reader)) {
      try {
        await this.serve(cohort)
      } catch (error) {
        for (const { owner } of this.dissolve(cohort)) owner.fail(error)
      }
      const hasLower = this.isGathering || (this.busy.get(reader) ?? 0) < cohort.next
      const isRepeated = cohort.watchers.size > 0 && hasLower
      this.busy.set(reader, Number.POSITIVE_INFINITY)
      this.putBack(cohort)
      if (this.cohortOf.size === 0) this.query = null
      if (isRepeated) void this.gather(cohort.next)
    }
    this.busy.delete(reader)
    // Its last cohort may lie below its floor, and the other reader may have ended meanwhile.
    if (reader === 'rotating' && !this.busy.has('lowest')) void this.run('lowest')
  }

  private get isGathering(): boolean {
    return this.floors.lowest !== NO_FLOOR
  }

  /** Holds back the cohorts up to `next`. Those above it may be barely behind, and are served. */
  private async gather(next: number): Promise<void> {
    const { floors, isGathering } = this
    floors.lowest = Math.max(floors.lowest, next)
    floors.rotating = Math.max(floors.rotating, next)
    if (isGathering) return
    do {
      this.hasArrivals = false
      await this.history.idle(GATHER_MS)
    } while (++this.gathers < GATHERS_MAX && this.hasArrivals)
    floors.lowest = NO_FLOOR
    // One pass serves all who have waited, unless newcomers keep sending the lowest reader back.
    if (this.gathers >= GATHERS_MAX) floors.rotating = NO_FLOOR
    this.startReaders()
  }

  private take(reader: Reader): Cohort | undefined {
    const { waiting } = this
    const floor = this.floors[reader]
    const candidates =
      reader === 'lowest'
        ? [waiting.nextHigherKey(floor)]
        : [waiting.nextLowerKey(this.rotation), waiting.maxKey()]
    const next = candidates.find(one => one !== undefined && one > floor)
    if (next === undefined) return undefined
    if (reader === 'rotating') this.rotation = next
    const cohort = waiting.get(next)
    waiting.delete(next)
    return cohort
  }

  private putBack(cohort: Cohort): void {
    if (cohort.watchers.size === 0) return
    const other = this.waiting.get(cohort.next)
    if (other === undefined) this.waiting.set(cohort.next, cohort)
    else this.merge(cohort, other)
  }

  /** Reads one page for the cohort. */
  private async serve(cohort: Cohort): Promise<void> {
    const { query, history } = this
    assert(query !== null, 'a cohort has a query')
    using held = history.claim()
    const read = await history.read(query, cohort.next, held)
    if (read.type === 'unavailable') return history.onUnavailable([...this.cohortOf.keys()])
    if (read.type === 'failed') {
      for (const watcher of this.dissolve(cohort))
        if (read.failure === 'revisionTooLarge') this.readAlone(watcher)
        else watcher.owner.end(watcher, read, watcher.wasSlow)
      return
    }
    // The page may lack the keys of a watcher that has come since it was asked for.
    if (query === this.query)
      for (const [, other] of this.waiting.getRange(cohort.next, read.through, true))
        this.merge(other, cohort)
    await this.deliver(cohort, read)
  }

  private async deliver(cohort: Cohort, { changes, through, current }: Revisions): Promise<void> {
    const { lane } = this.history
    const matched: Watcher[] = []
    for (const [watcher, offered] of cohort.watchers.offer(changes)) {
      if (lane.isBusy) await lane.turn()
      const own = watcher.select(offered, lane)
      if (watcher.state !== 'unsynced' || own.length === 0) continue
      matched.push(watcher)
      if (watcher.owner.isCongested) this.pause(watcher)
      else watcher.deliver(own, lane)
    }
    cohort.next = Math.max(cohort.next, through + 1)
    if (this.history.isSynced(cohort.next, current))
      for (const watcher of this.dissolve(cohort)) this.history.sync(watcher, current)
    // The next page is not read for a client that has yet to take this one.
    for (const watcher of matched)
      if (watcher.owner.isCongested && this.cohortOf.get(watcher) === cohort) this.pause(watcher)
  }

  /** Leaves the watcher out until its client has read what it was sent. */
  private pause(watcher: Watcher): void {
    this.remove(watcher)
    watcher.wasSlow = true
    void watcher.owner.drained().then(() => this.enqueue(watcher))
  }

  /** A revision that is too large for all together may fit with the keys of one. */
  private readAlone(watcher: Watcher): void {
    const { owner } = watcher
    const readOwn = async (): Promise<void> => {
      if (watcher.state !== 'unsynced' || owner.isCongested) return
      const { lane } = this.history
      using held = this.history.claim()
      const read = await this.history.read(covering(null, watcher), watcher.next, held)
      if (lane.isBusy) await lane.turn()
      if (watcher.state !== 'unsynced' || read.type === 'unavailable') return
      if (read.type === 'failed') return owner.end(watcher, read, watcher.wasSlow)
      watcher.deliver(watcher.select(read.changes, lane), lane)
      watcher.next = Math.max(watcher.next, read.through + 1)
    }
    this.lastAlone = this.lastAlone.then(readOwn).then(
      () => this.enqueue(watcher),
      error => owner.fail(error),
    )
  }
}

/** Returns `query` itself if it already covers the watcher. */
function covering(query: Query | null, { span, request }: Watcher): Query {
  const cover = coverOf(query, span)
  const wantsPrevious = query?.wantsPrevious === true || request.prev_kv
  if (cover === query && wantsPrevious === query.wantsPrevious) return query
  return { from: cover.from, to: cover.to, wantsPrevious, waitMs: 0 }
}
