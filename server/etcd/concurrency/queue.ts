// A front's copy of the queue of one lock or election, which all its waiters for that name share. It
// lists the keys once and then follows their changes, so a release costs the same for any number of
// waiters. The copy may lag, but a key that has left the queue never returns to it.

import type { ByteString } from '../../base/bytes.ts'
import { ERRORS, ownError } from '../errors.ts'
import { type Claim, onHeap } from '../shares/claim.ts'
import type { Feed } from '../watch/feed.ts'
import { follow } from '../watch/follow.ts'
import type { KeyValue } from '../wire/messages.ts'
import { keysOf, list } from './keys.ts'
import { persistently, RETRY_MS, type Wait } from './wait.ts'

export type Place = { readonly key: ByteString; readonly createRevision: number }

type Waiter = Place &
  Pick<Wait, 'onLeaderless'> & {
    wake(): void
    hold(revision: number): void
    fail(error: unknown): void
  }

/** How long a queue whose listing was long outlives its last user, to spare the next another. */
export const LINGER_MS = 5_000

/** The memory of a key in the copy, beside its bytes. */
const ENTRY_BYTES = 100
const TOO_LONG = ownError('resourceExhausted', 'the keys below this name take too much memory')

const queues = new WeakMap<Feed, Map<ByteString, Queue>>()

export class Queue {
  /** The copy has every change up to this revision; 0 before the first listing. */
  revision = 0
  private readonly feed: Feed
  private readonly name: ByteString
  private readonly held: Claim
  /** Key → create revision, in the order of creation. */
  private readonly keys = new Map<ByteString, number>()
  private readonly waiters = new Map<ByteString, Set<Waiter>>()
  private users = 0
  private lingersUntil: number | null = null
  private isLong = false
  /** Set while the copy is kept current. */
  private following: AbortController | null = null

  private constructor(feed: Feed, name: ByteString) {
    this.feed = feed
    this.name = name
    this.held = feed.claim()
  }

  static find(feed: Feed, name: ByteString): Queue | undefined {
    return queues.get(feed)?.get(name)
  }

  /** Each use ends with `release`. */
  static use(feed: Feed, name: ByteString): Queue {
    const byName = queues.getOrInsertComputed(feed, () => new Map())
    const queue = byName.getOrInsertComputed(name, () => new Queue(feed, name))
    queue.users += 1
    return queue
  }

  /** Whether this front knows of no other contender, and has no copy. */
  get isUnused(): boolean {
    return this.users === 1 && this.following === null
  }

  get first(): Place | null {
    const [key, createRevision] = this.keys.entries().next().value ?? []
    return key === undefined || createRevision === undefined ? null : { key, createRevision }
  }

  release(): void {
    this.users -= 1
    if (this.users === 0) void this.dropWhenIdle()
  }

  /** Keeps the copy current from now on. */
  start(): void {
    if (this.following !== null) return
    const following = new AbortController()
    this.following = following
    this.keepCurrent(following.signal).catch(error => {
      this.following = null
      this.replace([], 0)
      for (const waiter of this.allWaiters()) waiter.fail(error)
    })
  }

  /** The key that follows this one, if this one is first and the other has a waiter here. */
  successorOf(released: ByteString): Place | null {
    const [first, second] = this.keys
    if (first?.[0] !== released || second === undefined) return null
    const [key, createRevision] = second
    return this.waiters.has(key) ? { key, createRevision } : null
  }

  /** A release has just read that its successor was still there, at this revision. */
  handOver({ key, createRevision }: Place, revision: number): void {
    for (const waiter of this.waiters.get(key) ?? [])
      if (waiter.createRevision === createRevision) waiter.hold(revision)
  }

  /**
   * Once no key is ahead of this one, or it is gone, resolves to the result of `confirm`. A handover
   * that comes sooner resolves it to its revision.
   */
  async turnOf(
    place: Place,
    { signal, onLeaderless }: Wait,
    confirm: () => Promise<number | null>,
  ): Promise<number | null> {
    signal.throwIfAborted()
    const { promise, resolve: hold, reject: fail } = Promise.withResolvers<number | null>()
    const { promise: woken, resolve: wake } = Promise.withResolvers<void>()
    woken.then(confirm).then(hold, fail)
    const waiter = { ...place, onLeaderless, wake, hold, fail }
    const ofKey = this.waiters.getOrInsertComputed(place.key, () => new Set()).add(waiter)
    signal.addEventListener('abort', () => fail(signal.reason))
    this.start()
    this.wakeIfDue(place.key)
    try {
      return await promise
    } finally {
      ofKey.delete(waiter)
      if (ofKey.size === 0) this.waiters.delete(place.key)
    }
  }

  private async keepCurrent(signal: AbortSignal): Promise<never> {
    const { feed, name } = this
    const context = { isCancelled: () => signal.aborted }
    const scope = { client: feed.client, context, claim: this.held }
    const onLeaderless = (): void => {
      for (const waiter of this.allWaiters()) waiter.onLeaderless()
    }
    for (;;) {
      const listing = await persistently({ scope, signal, onLeaderless }, () => list(scope, name))
      this.isLong = listing.isLong
      this.replace(listing.entries, listing.revision)
      for (const key of this.waiters.keys()) this.wakeIfDue(key)
      const onChanges = (changes: readonly KeyValue[]): boolean => this.apply(changes)
      const watch = { keys: keysOf(name), after: listing.revision, signal, onChanges, onLeaderless }
      if (!this.held.fits || (await follow(feed, watch))) throw TOO_LONG
      await feed.client.environment.idle(RETRY_MS)
    }
  }

  private replace(places: readonly Place[], revision: number): void {
    this.keys.clear()
    this.held.resize(0)
    for (const { key, createRevision } of places) this.set(key, createRevision)
    this.revision = revision
  }

  /** Returns whether the copy still fits into memory. */
  private apply(changes: readonly KeyValue[]): boolean {
    for (const { key, create_revision: created, mod_revision: revision, version } of changes) {
      if (version > 0) this.set(key, created)
      else if (this.keys.delete(key)) this.held.add(-sizeOf(key))
      this.revision = revision
    }
    for (const { key } of changes) this.wakeIfDue(key)
    // Keys that one transaction has created share their place, as in etcd.
    const lowest = this.first?.createRevision
    for (const [key, createRevision] of this.keys) {
      if (createRevision !== lowest) break
      this.wakeIfDue(key)
    }
    return this.held.fits
  }

  private set(key: ByteString, createRevision: number): void {
    if (!this.keys.has(key)) this.held.add(sizeOf(key))
    this.keys.set(key, createRevision)
  }

  private wakeIfDue(key: ByteString): void {
    for (const { createRevision, wake } of this.waiters.get(key) ?? []) {
      if (this.revision < createRevision) continue
      const isGone = this.keys.get(key) !== createRevision
      if (isGone || this.first?.createRevision === createRevision) wake()
    }
  }

  private allWaiters(): readonly Waiter[] {
    return [...this.waiters.values()].flatMap(ofKey => [...ofKey])
  }

  private async dropWhenIdle(): Promise<void> {
    const { environment } = this.feed.client
    const isLingering = this.lingersUntil !== null
    this.lingersUntil = environment.nowMs() + (this.isLong ? LINGER_MS : 0)
    if (isLingering) return
    while (environment.nowMs() < this.lingersUntil)
      await environment.idle(this.lingersUntil - environment.nowMs())
    this.lingersUntil = null
    if (this.users > 0) return
    this.following?.abort(ERRORS.stopped)
    this.held.release()
    queues.get(this.feed)?.delete(this.name)
  }
}

function sizeOf(key: ByteString): number {
  return onHeap(ENTRY_BYTES + key.length)
}
