// One feed of the changes of all keys, shared by all watches at this node. Each group is polled
// separately, so a group that is down delays only its own shards. No group is polled while there
// are no watches.

import { Place, UNKNOWN } from './cursor.ts'
import { Audience, type Listener } from './listener-index.ts'
import { permitsByNumber } from './permits.ts'
import { Positions } from './positions.ts'
import { CHECK_MS, type FeedOptions, rest, Sources } from './sources.ts'
import { EventPace } from './throttle.ts'

/**
 * Polling state, from the first listener to the last within one epoch. Replies to an earlier run
 * are dropped.
 */
type Run = {
  readonly ending: AbortController
  readonly epoch: number
  readonly positions: Positions
  /** shard → when a group last reported serving it, ms. */
  readonly servedAt: number[]
  /** Groups that have reported their shards. Only these are long-polled. */
  readonly reported: Set<number>
}

/** The pause after a failed poll, or while a shard's next version is still at another group. */
const RETRY_MS = 50
/** Catch-up requests in flight to one group. A reply has up to 2 MiB. */
const CATCH_UPS_MAX = 8

export class ClusterFeed {
  readonly pace = new EventPace()
  readonly sources: Sources
  readonly catchUpPermits = permitsByNumber(CATCH_UPS_MAX)
  /** Shards that no group has served for `stallMs`. */
  stalled: ReadonlySet<number> = new Set()
  private readonly options: FeedOptions
  private readonly audience = new Audience()
  private cached: Place | null = null
  private heardAt = 0
  private run: Run | null = null

  constructor(options: FeedOptions) {
    this.options = options
    this.sources = new Sources(options)
  }

  /** The listener gets every change after `vector`. An UNKNOWN shard starts once it is reported. */
  join(listener: Listener): void {
    this.followEpoch()
    this.audience.add(listener)
    if (this.run === null) this.start()
  }

  leave(listener: Listener): void {
    this.audience.remove(listener)
    if (!this.audience.isEmpty) return
    this.run?.ending.abort()
    this.run = null
  }

  /** The versions up to which all listeners have received all changes. */
  get place(): Place {
    this.cached ??= new Place([...(this.run?.positions.versions.values() ?? [])])
    return this.cached
  }

  versionOf(shard: number): number {
    return this.run?.positions.versions.get(shard) ?? UNKNOWN
  }

  get epoch(): number {
    return this.options.cluster().epoch ?? 0
  }

  /** The time since any group last replied. */
  get silentMs(): number {
    return performance.now() - this.heardAt
  }

  private start(): void {
    const { sources, epoch } = this
    this.heardAt = performance.now()
    const servedAt = new Array<number>(this.options.cluster().shards).fill(this.heardAt)
    const unknown = servedAt.map((_, shard) => [shard, UNKNOWN] as const)
    const positions = new Positions(sources, unknown)
    const ending = new AbortController()
    const run: Run = { ending, epoch, positions, servedAt, reported: new Set() }
    this.run = run
    this.cached = null
    this.stalled = new Set()
    const timer = setInterval(() => this.check(run), CHECK_MS).unref()
    ending.signal.addEventListener('abort', () => clearInterval(timer))
    void sources.pollEach(gid => this.poll(run, gid), ending.signal)
  }

  private followEpoch(): void {
    if (this.run === null || this.run.epoch === this.epoch) return
    this.run.ending.abort()
    this.start()
    this.audience.tellLost('other-epoch', null)
  }

  private check({ servedAt }: Run): void {
    const { sources } = this
    const now = performance.now()
    const silentFor = (ms: number): readonly number[] =>
      servedAt.flatMap((at, shard) => (now - at > ms ? [shard] : []))
    this.stalled = new Set(silentFor(sources.stallMs))
    const isOwnerMissing =
      this.place.versions.includes(UNKNOWN) || silentFor(sources.stallMs / 3).length > 0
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
      return rest(RETRY_MS)
    }
    reported.add(gid)
    this.heardAt = performance.now()
    for (const { shard } of reply.served) run.servedAt[shard] = this.heardAt
    const { changes, lost } = positions.advance(gid, reply, sentAt)
    this.cached = null
    this.audience.tell(changes)
    for (const { shard, reason } of lost) this.audience.tellLost(reason, shard)
    const isStuck =
      changes.length === 0 &&
      reply.served.some(({ shard, version }) => version > this.versionOf(shard))
    return rest(isStuck ? RETRY_MS : this.pace.questionRestMs(reply.changes))
  }
}
