// One feed of changes, shared by all watches of a process. It follows only the shards that its
// listeners need: one for a single key, and all for a prefix. It polls the groups that serve those
// shards, and all groups while a shard or one of its changes is missing. Each group is polled
// separately, so a group that is down delays only its own shards.

import { ResponseBudget } from '../responses/budget.ts'
import { UNKNOWN, VersionVector } from './cursor.ts'
import { FollowedShards } from './followed-shards.ts'
import { GroupPoller } from './group-poller.ts'
import { type Listener, ListenerIndex } from './listener-index.ts'
import { permitsByNumber } from './permits.ts'
import { CHECK_MS, type FeedOptions, Sources, sleep } from './sources.ts'
import { EventThrottle } from './throttle.ts'

/**
 * The state of one polling run. A run starts with the first listener, and ends when the last one
 * leaves or the epoch changes (after a recovery or restore). Replies to an earlier run are dropped.
 */
type Run = {
  readonly timer: NodeJS.Timeout
  readonly epoch: number
  /** The numbers of all shards of the cluster. */
  readonly shards: readonly number[]
  readonly followed: FollowedShards
  /** The groups that are being polled, by gid. */
  readonly pollers: Map<number, GroupPoller>
  /** `followed.isOwnerMissing` as of the last check. */
  isOwnerMissing: boolean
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
  readonly budget: ResponseBudget
  readonly catchUpPermits = permitsByNumber(CATCH_UPS_MAX)
  /** Followed shards that no group has served for `stallMs`. */
  stalled = new Set<number>()
  private readonly options: FeedOptions
  private readonly listeners = new ListenerIndex()
  /** The shard that each listener needs; null for all shards. */
  private readonly needs = new Map<Listener, number | null>()
  /** The number of listeners for each value in `needs`. */
  private readonly demand = new Map<number | null, number>()
  /** The cached value of `vector`; null after the positions have changed. */
  private cached: VersionVector | null = null
  private lastReplyAt = 0
  private run: Run | null = null

  constructor(options: FeedOptions, budget = new ResponseBudget()) {
    this.budget = budget
    this.options = options
    this.sources = new Sources(options)
  }

  /**
   * Adds a listener, which gets every change of `shard` (null: of all shards) after `this.vector`. A
   * shard whose version is still UNKNOWN starts at the version that its group first reports.
   */
  join(listener: Listener, shard: number | null = null): void {
    this.followEpoch()
    this.listeners.add(listener)
    this.needs.set(listener, shard)
    const others = this.demand.get(shard) ?? 0
    this.demand.set(shard, others + 1)
    if (this.run === null) this.start()
    else if (others === 0) this.follow(this.run, shard)
  }

  leave(listener: Listener): void {
    const shard = this.needs.get(listener)
    if (shard === undefined || this.run === null) return
    this.needs.delete(listener)
    this.listeners.remove(listener)
    const others = (this.demand.get(shard) ?? 0) - 1
    if (others > 0) this.demand.set(shard, others)
    else this.demand.delete(shard)
    if (this.listeners.isEmpty) this.stop()
    else if (others === 0) this.follow(this.run, shard)
  }

  /** The versions up to which all changes were dispatched; UNKNOWN for a shard that nobody needs. */
  get vector(): VersionVector {
    this.cached ??= new VersionVector(this.run?.shards.map(shard => this.versionOf(shard)) ?? [])
    return this.cached
  }

  versionOf(shard: number): number {
    return this.run?.followed.positions.versions.get(shard) ?? UNKNOWN
  }

  get epoch(): number {
    return this.options.cluster().epoch ?? 0
  }

  /** The time since any group last replied. */
  get msSinceReply(): number {
    return performance.now() - this.lastReplyAt
  }

  private start(): void {
    const run: Run = {
      timer: setInterval(() => this.check(run), CHECK_MS).unref(),
      epoch: this.epoch,
      shards: [...Array(this.options.cluster().shards).keys()],
      followed: new FollowedShards(this.sources),
      pollers: new Map(),
      isOwnerMissing: false,
    }
    this.run = run
    this.lastReplyAt = performance.now()
    this.stalled = new Set()
    this.follow(run, null)
  }

  private stop(): void {
    clearInterval(this.run?.timer)
    this.run = null
  }

  private followEpoch(): void {
    if (this.run === null || this.run.epoch === this.epoch) return
    this.stop()
    this.start()
    this.listeners.dispatchLost('other-epoch', null)
  }

  /** Begins or ceases to follow the shard (null: each shard), according to the demand. */
  private follow(run: Run, changed: number | null): void {
    const { owners = [] } = this.options.cluster()
    const expectedAt = new Set<number | null>()
    for (const shard of changed === null ? run.shards : [changed]) {
      if (!this.demand.has(null) && !this.demand.has(shard)) {
        run.followed.remove(shard)
        this.stalled.delete(shard)
      } else if (!run.followed.has(shard)) {
        const owner = owners[shard] || null
        run.followed.add(shard, owner)
        expectedAt.add(owner)
      }
    }
    this.cached = null
    for (const [gid, poller] of run.pollers) {
      if (expectedAt.has(gid) || expectedAt.has(null)) poller.refresh()
    }
    this.startPollers(run)
  }

  private check(run: Run): void {
    const { sources } = this
    const { isOwnerMissing } = run.followed
    run.isOwnerMissing = isOwnerMissing
    this.stalled = new Set(run.followed.unservedFor(sources.stallMs))
    if (isOwnerMissing) sources.findDeparted()
    this.startPollers(run)
    this.followEpoch()
  }

  private groupsToPoll({ followed, isOwnerMissing }: Run): readonly number[] {
    const { sources } = this
    if (this.demand.has(null) || isOwnerMissing) return sources.gids()
    const needed = followed.groups(this.options.cluster().owners ?? [])
    // Catch-ups skip an unresponsive group, and rely on the feed to notice its return.
    return sources.gids().filter(gid => (needed?.has(gid) ?? true) || sources.isUnresponsive(gid))
  }

  private startPollers(run: Run): void {
    for (const gid of this.groupsToPoll(run)) {
      if (!run.pollers.has(gid)) void this.pollWhileNeeded(run, gid)
    }
  }

  private async pollWhileNeeded(run: Run, gid: number): Promise<void> {
    const poller = new GroupPoller(this.sources, gid)
    run.pollers.set(gid, poller)
    do await this.poll(run, poller)
    while (run === this.run && this.groupsToPoll(run).includes(gid))
    run.pollers.delete(gid)
  }

  /** Asks all groups for shards that are not where they were expected. */
  private search(run: Run, missing: readonly number[]): void {
    // The open long polls do not name a shard that has no version yet.
    if (missing.some(shard => this.versionOf(shard) === UNKNOWN)) {
      for (const poller of run.pollers.values()) poller.refresh()
    }
    this.startPollers(run)
  }

  private async poll(run: Run, poller: GroupPoller): Promise<void> {
    const { positions } = run.followed
    const { gid } = poller
    const sentAt = performance.now()
    const reply = await poller.poll(positions)
    if (run !== this.run) return
    if (reply === 'replaced') return
    const missing = run.followed.locate(gid, reply?.served ?? [])
    if (missing.length > 0) this.search(run, missing)
    if (reply === null) return sleep(RETRY_MS)
    this.lastReplyAt = performance.now()
    const { changes, lost } = positions.advance(gid, reply, sentAt)
    this.cached = null
    this.listeners.dispatch(changes)
    for (const { shard, reason } of lost) this.listeners.dispatchLost(reason, shard)
    const isStuck =
      changes.length === 0 &&
      reply.served.some(
        ({ shard, version }) => version > (positions.versions.get(shard) ?? version),
      )
    return sleep(isStuck ? RETRY_MS : this.throttle.pollPauseMs(reply.changes))
  }
}
