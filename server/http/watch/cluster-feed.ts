// One feed of the changes of all keys, shared by all watches at this node. Each group is polled
// separately, so a group that is down delays only its own shards. No group is polled while there
// are no watches.

import { UNKNOWN, VersionVector } from './cursor.ts'
import { type Listener, ListenerIndex } from './listener-index.ts'
import { permitsByNumber } from './permits.ts'
import { Positions } from './positions.ts'
import { CHECK_MS, type FeedOptions, Sources, sleep } from './sources.ts'
import { EventThrottle } from './throttle.ts'

/**
 * The state of one polling run. A run starts with the first listener, and ends when the last one
 * leaves or the epoch changes (after a recovery or restore). Replies to an earlier run are dropped.
 */
type Run = {
  readonly controller: AbortController
  readonly epoch: number
  readonly positions: Positions
  /** shard → when a group last reported serving it, ms. */
  readonly servedAt: number[]
  /** Groups that have reported their shards. Only these are long-polled. */
  readonly reported: Set<number>
}

/** The pause after a failed poll, or while a shard's next version is still at another group. */
const RETRY_MS = 50
/**
 * The limit on requests in flight to one group for resumed watches (catch-up.ts). A reply has up to
 * 2 MiB.
 */
const CATCH_UPS_MAX = 8

export class ClusterFeed {
  readonly throttle = new EventThrottle()
  readonly sources: Sources
  readonly catchUpPermits = permitsByNumber(CATCH_UPS_MAX)
  /** Shards that no group has served for `stallMs`. */
  stalled: ReadonlySet<number> = new Set()
  private readonly options: FeedOptions
  private readonly listeners = new ListenerIndex()
  /** The cached value of `vector`; null after the positions have changed. */
  private cached: VersionVector | null = null
  private lastReplyAt = 0
  private run: Run | null = null

  constructor(options: FeedOptions) {
    this.options = options
    this.sources = new Sources(options)
  }

  /**
   * Adds a listener, which gets every change after `this.vector`. A shard whose version is still
   * UNKNOWN starts at the version that its group first reports.
   */
  join(listener: Listener): void {
    this.followEpoch()
    this.listeners.add(listener)
    if (this.run === null) this.start()
  }

  leave(listener: Listener): void {
    this.listeners.remove(listener)
    if (!this.listeners.isEmpty) return
    this.run?.controller.abort()
    this.run = null
  }

  /** The versions up to which all listeners have received all changes. */
  get vector(): VersionVector {
    this.cached ??= new VersionVector([...(this.run?.positions.versions.values() ?? [])])
    return this.cached
  }

  versionOf(shard: number): number {
    return this.run?.positions.versions.get(shard) ?? UNKNOWN
  }

  get epoch(): number {
    return this.options.cluster().epoch ?? 0
  }

  /** The time since any group last replied. */
  get msSinceReply(): number {
    return performance.now() - this.lastReplyAt
  }

  private start(): void {
    const { sources, epoch } = this
    this.lastReplyAt = performance.now()
    const servedAt = new Array<number>(this.options.cluster().shards).fill(this.lastReplyAt)
    const unknown = servedAt.map((_, shard) => [shard, UNKNOWN] as const)
    const positions = new Positions(sources, unknown)
    const controller = new AbortController()
    const run: Run = { controller, epoch, positions, servedAt, reported: new Set() }
    this.run = run
    this.cached = null
    this.stalled = new Set()
    const timer = setInterval(() => this.check(run), CHECK_MS).unref()
    controller.signal.addEventListener('abort', () => clearInterval(timer))
    void sources.pollEach(gid => this.poll(run, gid), controller.signal)
  }

  private followEpoch(): void {
    if (this.run === null || this.run.epoch === this.epoch) return
    this.run.controller.abort()
    this.start()
    this.listeners.dispatchLost('other-epoch', null)
  }

  private check({ servedAt }: Run): void {
    const { sources } = this
    const now = performance.now()
    const unservedFor = (ms: number): readonly number[] =>
      servedAt.flatMap((at, shard) => (now - at > ms ? [shard] : []))
    this.stalled = new Set(unservedFor(sources.stallMs))
    const isOwnerMissing =
      this.vector.versions.includes(UNKNOWN) || unservedFor(sources.stallMs / 3).length > 0
    if (isOwnerMissing) sources.findDeparted()
    this.followEpoch()
  }

  private async poll(run: Run, gid: number): Promise<void> {
    const { positions, reported } = run
    const sentAt = performance.now()
    const request = { gid, after: positions.known(), isPatient: reported.has(gid) }
    const reply = await this.sources.changes({ type: 'changes', ...request })
    if (run !== this.run) return
    if (reply === null) {
      reported.delete(gid)
      return sleep(RETRY_MS)
    }
    reported.add(gid)
    this.lastReplyAt = performance.now()
    for (const { shard } of reply.served) run.servedAt[shard] = this.lastReplyAt
    const { changes, lost } = positions.advance(gid, reply, sentAt)
    this.cached = null
    this.listeners.dispatch(changes)
    for (const { shard, reason } of lost) this.listeners.dispatchLost(reason, shard)
    const isStuck =
      changes.length === 0 &&
      reply.served.some(({ shard, version }) => version > this.versionOf(shard))
    return sleep(isStuck ? RETRY_MS : this.throttle.pollPauseMs(reply.changes))
  }
}
