// Produces the events of one watch: the listing of the existing keys, then each change exactly
// once. The id of any event is a cursor, with which a client can resume at any node. The event
// `current` says that the watch has caught up, and is sent only while all watched shards are
// available; otherwise the client gets `stalled`.
//
//   groups ─▶ cluster-feed ─▶ listener-index ─▶ subscription ─▶ key-events ─▶ client
//   groups ─▶ catch-up (after a resume) ────────────▲              ▲
//   groups ─▶ listing (the existing keys) ─────────────────────────┘

import type { ByteString } from '../../base/bytes.ts'
import { HEARTBEAT_COMMENT_MS } from '../gate/bounds.ts'
import type { Body } from '../responses/body.ts'
import type { ClusterFeed } from './cluster-feed.ts'
import { type Cursor, type Origin, START, VersionVector } from './cursor.ts'
import { streamText, type WatchEvent, type WatchOutput } from './event-text.ts'
import { type CursorAt, Listing, type ListingSources } from './listing.ts'
import { Lost, RESET_DETAILS, type ResetReason } from './reset.ts'
import { Subscription } from './subscription.ts'
import { TICK_MS, withTicks } from './ticks.ts'

export type WatchSources = ListingSources & {
  readonly feed: ClusterFeed
  /** The cluster's tag in cursors: see `clusterTag`. */
  readonly cluster: string
  readonly onReset: (reason: ResetReason) => void
  /** The set of open watches, read by metrics. */
  readonly open?: Set<Pick<Subscription, 'backlog'>>
  /** The open watches of the same token. */
  readonly ofClient?: Set<Pick<Subscription, 'behindMs'>> | undefined
  /** A page has no such listener, because its response reports the trouble. */
  readonly onTrouble?: (ending: 'watch-stalled' | 'watch-isolated') => void
  readonly heartbeatMs?: number
  readonly cutOffMs?: number
  readonly tickMs?: number
}

export type Watched = {
  readonly prefix: ByteString
  /** The watch is on the single key `prefix`. */
  readonly isExact: boolean
  /** The cursor to resume from; null for a new watch. */
  readonly after: Cursor | null
  /** Whether to send the existing keys at the start and after a reset, or only changes. */
  readonly hasListing: boolean
  /** The text to send with every tick (ticks.ts); '' if the client wants no pings. */
  readonly ping: string
  /**
   * When an idle watch must send `current` with a fresh cursor, in ms of `performance.now()`. Only
   * pages (change-page.ts) set it, and only they get the event `advanced`.
   */
  readonly currentAt?: number
}

/**
 * A node that reaches no group for this long ends its streams, so that clients try another node.
 */
const CUT_OFF_MS = 10_000
/** `stalled` is repeated at this interval, in ticks. */
const STALLED_TICKS = 5
/** The shortest idle wait, so that a watch that cannot be current at `currentAt` does not spin. */
const OVERDUE_MS = 20

/** Yields the watch's server-sent events until the signal is aborted. */
export async function* keyEvents(
  sources: WatchSources,
  watched: Watched,
  signal: AbortSignal,
): AsyncGenerator<string | Body> {
  for await (const output of watchOutput(sources, watched, signal)) yield streamText(output)
}

/** Like `keyEvents`, but does not format the events. */
export function watchOutput(
  sources: WatchSources,
  watched: Watched,
  signal: AbortSignal,
): AsyncGenerator<WatchOutput> {
  const watch = new Watch(sources, watched)
  const { tickMs = TICK_MS } = sources
  return withTicks<WatchOutput>(
    { events: sourceSignal => watch.events(sourceSignal), onTick: () => watch.onTick(), tickMs },
    signal,
  )
}

/** The one shard that a watch needs from the feed; null if it needs all. */
export function shardToFollow(sources: WatchSources, { prefix, isExact }: Watched): number | null {
  return isExact ? sources.shardOf(prefix) : null
}

class Watch {
  private readonly sources: WatchSources
  private readonly watched: Watched
  private subscription: Subscription | null = null
  private listing: Listing | null = null
  /** The client is owed a `current`: it has just started, resumed or been stalled. */
  private isCurrentDue = true
  private stalledTicks = 0
  private listingTicks = 0

  constructor(sources: WatchSources, watched: Watched) {
    this.sources = sources
    this.watched = watched
  }

  async *events(signal: AbortSignal): AsyncGenerator<WatchOutput> {
    const { feed, shardOf, onReset, open, ofClient } = this.sources
    const { prefix, isExact, after, hasListing, ping } = this.watched
    // Send something at once, so that the client and any proxies see that the stream is open.
    yield `retry: 1000\n: changes\n\n${ping}`
    signal.addEventListener('abort', () => this.subscription?.end(), { once: true })
    let reason: ResetReason | null = after === null && hasListing ? 'start' : null
    while (!signal.aborted) {
      const subscription = new Subscription(feed, prefix, isExact ? shardOf(prefix) : null)
      this.subscription = subscription
      open?.add(subscription)
      ofClient?.add(subscription)
      try {
        const origin = this.begin(subscription, reason === null ? after : null)
        if (reason !== null) {
          onReset(reason)
          // The event needs an id, or a browser would resume from the previous id and miss the
          // listing.
          yield [{ name: 'reset', data: { reason, detail: RESET_DETAILS[reason] }, cursor: START }]
        }
        const cursorNow = (): CursorAt => this.cursorNow(subscription, origin)
        this.listing = new Listing(this.sources, subscription, cursorNow)
        yield* this.listing.events(signal)
        this.listing = null
        yield* this.changes(subscription, cursorNow)
      } catch (error) {
        if (signal.aborted) return
        if (!(error instanceof Lost)) throw error
        reason = error.reason
      } finally {
        subscription.end()
        open?.delete(subscription)
        ofClient?.delete(subscription)
      }
    }
  }

  onTick(): WatchOutput | null {
    const { feed, onTrouble, cutOffMs = CUT_OFF_MS } = this.sources
    const { ping } = this.watched
    if (this.subscription === null) return ping
    if (feed.msSinceReply > cutOffMs) {
      onTrouble?.('watch-isolated')
      return null
    }
    const detail = stallOf(this.subscription) ?? this.listing?.problem ?? null
    if (detail !== null) {
      this.isCurrentDue = true
      const isDue = this.stalledTicks++ % STALLED_TICKS === 0
      if (isDue) onTrouble?.('watch-stalled')
      return isDue ? [{ name: 'stalled', data: { detail }, cursor: null }] : ping
    }
    this.stalledTicks = 0
    if (!this.isCurrentDue) return ping
    this.subscription.interrupt()
    // While the listing waits for its turn, send a comment so that proxies keep the connection.
    return ++this.listingTicks % STALLED_TICKS === 0 ? ': waiting\n\n' : ping
  }

  /** Joins the feed and resumes from the cursor, if any. Throws Lost if it cannot be used. */
  private begin(subscription: Subscription, after: Cursor | null): Origin {
    const { feed, cluster } = this.sources
    const { hasListing } = this.watched
    feed.join(subscription, shardToFollow(this.sources, this.watched))
    this.isCurrentDue = true
    const origin = { cluster, epoch: feed.epoch }
    const mismatch = after === null ? null : mismatchOf(after, origin, subscription)
    if (mismatch !== null) throw new Lost(mismatch)
    if (hasListing) subscription.limitTo(after === null ? '' : after.listedTo)
    if (after !== null || !hasListing) subscription.resume(after?.vector ?? null)
    return origin
  }

  /** Yields the changes as they arrive. Ends only by throwing, once the subscription is over. */
  private async *changes(
    subscription: Subscription,
    cursorNow: () => CursorAt,
  ): AsyncGenerator<WatchOutput> {
    const { heartbeatMs = HEARTBEAT_COMMENT_MS } = this.sources
    const { currentAt = Number.POSITIVE_INFINITY } = this.watched
    for (let passed = 0; ;) {
      const idleMs = Math.min(heartbeatMs, Math.max(OVERDUE_MS, currentAt - performance.now()))
      if (!this.isCurrentDue || !subscription.isLive) await subscription.waitForChanges(idleMs)
      const changes = subscription.take()
      const cursor = cursorNow()(null)
      // An idle watch gets `current` too, or its cursor would expire.
      const isCurrent = (this.isCurrentDue || changes.length === 0) && subscription.isLive
      if (isCurrent) this.isCurrentDue = false
      const current: WatchEvent[] = isCurrent ? [{ name: 'current', data: {}, cursor }] : []
      // A page may end during the catch-up, and then needs a cursor that keeps the progress.
      const isAdvanced = !isCurrent && Number.isFinite(currentAt) && subscription.passed > passed
      passed = subscription.passed
      if (changes.length > 0) {
        subscription.onSending()
        yield [{ name: 'changes', changes, cursor }, ...current]
        subscription.onSent()
        await subscription.accumulate()
      } else if (isAdvanced) yield [{ name: 'advanced', data: {}, cursor }]
      else yield isCurrent ? current : ''
    }
  }

  /**
   * Returns a function that formats cursors for the subscription's current position. Call it right
   * after `subscription.take()`, so that the position covers no change that is still buffered.
   */
  private cursorNow(subscription: Subscription, origin: Origin): CursorAt {
    const { shard } = subscription
    const vector =
      shard === null
        ? subscription.vector
        : new VersionVector([subscription.versionOf(shard)], shard)
    return listedTo => vector.cursor(origin, listedTo)
  }
}

function mismatchOf(
  { origin, vector }: Cursor,
  expected: Origin,
  subscription: Subscription,
): ResetReason | null {
  if (origin !== null && origin.cluster !== expected.cluster) return 'other-cluster'
  // Cursors of the old format predate every recovery that raises the epoch.
  if ((origin?.epoch ?? 0) !== expected.epoch) return 'other-epoch'
  const { first, versions } = vector
  if (first === 0 && versions.length === subscription.vector.versions.length) return null
  if (origin === null || versions.length > 1) return 'other-cluster'
  return first === subscription.shard ? null : 'other-key'
}

function stallOf({ shard, stalledShards }: Subscription): string | null {
  if (stalledShards === 0) return null
  const what =
    shard === null ? `${stalledShards} of the shards` : `shard ${shard}, which has the key`
  return `no group is responding for ${what}`
}
