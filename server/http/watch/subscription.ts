// One watch's subscription to the node's feed of changes (cluster-feed.ts). It buffers the changes
// of the watched keys until the client reads them. The feed never waits, so a client that falls too
// far behind loses its buffer and is reset.

import type { ByteString } from '../../base/bytes.ts'
import { isRow } from '../../base/keyspace-rows.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import { WATCH_BEHIND_SECONDS } from '../clients/client-report.ts'
import type { WatchBacklog } from '../traffic.ts'
import { CatchUp, type CatchUpClient } from './catch-up.ts'
import type { ClusterFeed } from './cluster-feed.ts'
import { UNKNOWN, VersionVector } from './cursor.ts'
import { type EncodedChange, encodeChange } from './event-text.ts'
import type { Listener } from './listener-index.ts'
import { Lost, type ResetReason } from './reset.ts'
import { CHECK_MS } from './sources.ts'

const BUFFERED_BYTES_MAX = 8 * 1024 * 1024
/** This many buffered bytes are sent at once, regardless of the throttle. */
const FLUSH_BYTES = 64 * 1024

export class Subscription implements Listener, CatchUpClient {
  readonly prefix: ByteString
  /** The key's shard if the watch is on a single key, otherwise null. */
  readonly shard: number | null
  /**
   * While the watch sends its initial listing page by page, the last key sent; otherwise null.
   * Changes of later keys are dropped, since a later page includes them.
   */
  lastKey: ByteString | null = null
  /** The number of changes that catching up has passed, of any keys. */
  passed = 0
  private readonly feed: ClusterFeed
  /** Buffered changes. The inner lists are shared by all subscriptions with this prefix. */
  private buffered: (readonly EncodedChange[])[] = []
  private bytes = 0
  /**
   * The part of `bytes` that came from the feed, which BUFFERED_BYTES_MAX limits. The rest came
   * from catching up, which `hasCapacity` limits.
   */
  private fedBytes = 0
  /** When the oldest waiting change was buffered, ms. */
  private bufferedAt = 0
  /** `bufferedAt` of the changes that are being written to the client. */
  private sendingSince: number | null = null
  private failure: Error | null = null
  private catchUp: CatchUp | null = null
  /** shard → version, for shards in which the client is ahead of the feed. */
  private readonly ahead = new Map<number, number>()
  /** The current sleep ends once this many bytes are buffered. */
  private wakeBytes = 0
  private wake: () => void = () => undefined

  constructor(feed: ClusterFeed, prefix: ByteString, shard: number | null = null) {
    this.feed = feed
    this.prefix = prefix
    this.shard = shard
  }

  /**
   * Delivers the changes after `vector`. If it is null, starts at each shard's current version in
   * its group.
   */
  resume(vector: VersionVector | null): void {
    const shards = this.shard === null ? [...this.feed.vector.versions.keys()] : [this.shard]
    const from = shards.map(shard => [shard, vector?.versionOf(shard) ?? UNKNOWN] as const)
    this.catchUp = new CatchUp(this.feed, from, this)
  }

  /**
   * Sets `lastKey` and drops the buffered changes of later keys. Otherwise a buffered put could be
   * delivered although the delete that follows it was dropped.
   */
  limitTo(lastKey: ByteString | null): void {
    this.lastKey = lastKey
    if (lastKey === null) return
    const kept = this.unbuffer().filter(({ key }) => key <= lastKey)
    this.bytes = 0
    this.fedBytes = this.buffer(kept)
  }

  end(): void {
    this.fail(new Error('the watch has ended'))
    this.feed.leave(this)
  }

  /** Every watched shard is available, and its changes arrive as they happen. */
  get isLive(): boolean {
    const { feed, shard } = this
    if (this.catchUp !== null || this.stalledShards > 0) return false
    if (shard !== null) return feed.versionOf(shard) !== UNKNOWN
    return !feed.vector.versions.includes(UNKNOWN)
  }

  backlog(): WatchBacklog {
    const { bytes, failure } = this
    const lagMs = bytes === 0 ? 0 : performance.now() - this.bufferedAt
    if (this.stalledShards > 0) return { state: 'stalled', bytes, lagMs }
    const isLive = failure === null && this.lastKey === null && this.isLive
    const isBehind = this.behindMs > 1000 * WATCH_BEHIND_SECONDS
    return { state: isLive && !isBehind ? 'live' : 'catching-up', bytes, lagMs }
  }

  /** The age of the oldest change that the client's connection has not accepted. */
  get behindMs(): number {
    const since = this.sendingSince ?? (this.bytes === 0 ? null : this.bufferedAt)
    return since === null ? 0 : performance.now() - since
  }

  /** Call it right after `take`. The taken changes count towards `behindMs` until `onSent`. */
  onSending(): void {
    this.sendingSince = this.bufferedAt
  }

  onSent(): void {
    this.sendingSince = null
  }

  get stalledShards(): number {
    const { catchUp, feed, shard } = this
    if (shard !== null) return Number(catchUp?.isStalled(shard) ?? feed.stalled.has(shard))
    if (catchUp === null) return feed.stalled.size
    return [...feed.stalled].filter(one => catchUp.isStalled(one)).length
  }

  /** Returns the version up to which the shard's changes have been taken or are buffered. */
  versionOf(shard: number): number {
    const live = Math.max(this.feed.versionOf(shard), this.ahead.get(shard) ?? UNKNOWN)
    return this.catchUp?.behind.get(shard) ?? live
  }

  /** `versionOf` for all shards of the cluster. */
  get vector(): VersionVector {
    const { vector } = this.feed
    if (this.catchUp === null && this.ahead.size === 0) return vector
    return new VersionVector(vector.versions.map((_, shard) => this.versionOf(shard)))
  }

  onChanges(changes: readonly EncodedChange[]): void {
    const isCaughtUp = this.catchUp === null && this.ahead.size === 0
    const isAll = isCaughtUp && this.shard === null && this.lastKey === null
    this.fedBytes += this.buffer(isAll ? changes : changes.filter(change => this.isUnseen(change)))
    if (this.fedBytes > BUFFERED_BYTES_MAX) this.onLost('too-slow')
  }

  hasCapacity(): boolean {
    return this.bytes - this.fedBytes < FLUSH_BYTES
  }

  onMissed(changes: readonly Change[]): void {
    this.passed += changes.length
    this.buffer(changes.filter(({ key }) => this.concerns(key)).map(encodeChange))
  }

  onCaughtUp(shard: number, version: number): void {
    if (version > this.feed.versionOf(shard)) this.ahead.set(shard, version)
    if (this.catchUp?.behind.size !== 0) return
    this.catchUp = null
    this.wake()
  }

  onLost(reason: ResetReason, shard: number | null = null): void {
    const isOther = shard !== null && this.shard !== null && shard !== this.shard
    if (!isOther && this.failure === null) this.fail(new Lost(reason))
  }

  /** Removes and returns the buffered changes, if any. Throws Lost. */
  take(): EncodedChange[] {
    if (this.failure !== null) throw this.failure
    const taken = this.unbuffer()
    this.bytes = 0
    this.fedBytes = 0
    for (const [shard, version] of this.ahead) {
      if (this.feed.versionOf(shard) >= version) this.ahead.delete(shard)
    }
    return taken
  }

  /** Waits until a change is buffered, the time has passed, or the watch has ended. */
  waitForChanges(ms: number): Promise<void> {
    return this.sleep(ms, 1)
  }

  /** Ends the current wait early. */
  interrupt(): void {
    this.wake()
  }

  /** Lets changes accumulate for as long as the node's throttle requires. */
  accumulate(): Promise<void> {
    return this.feed.throttle.pause(ms => this.sleep(ms, FLUSH_BYTES))
  }

  /**
   * Waits until the condition holds, by polling. It usually holds within a round trip. Throws Lost
   * if the watch must start over.
   */
  async until(holds: () => boolean): Promise<void> {
    for (let ms = 1; this.failure === null; ms = Math.min(CHECK_MS, 2 * ms)) {
      if (holds()) return
      await this.sleep(ms, Number.POSITIVE_INFINITY)
    }
    throw this.failure
  }

  get hasChanges(): boolean {
    return this.bytes > 0
  }

  private concerns(key: ByteString): boolean {
    if (isRow(key)) return false
    if (this.lastKey !== null && key > this.lastKey) return false
    if (this.shard !== null) return key === this.prefix
    return key.startsWith(this.prefix) && !isHiddenEntry(key, this.prefix)
  }

  private isUnseen({ shard, version, key }: EncodedChange): boolean {
    if (this.catchUp?.behind.has(shard) === true) return false
    return version > (this.ahead.get(shard) ?? 0) && this.concerns(key)
  }

  /** Appends changes to the buffer, and returns their size in bytes. */
  private buffer(changes: readonly EncodedChange[]): number {
    if (this.failure !== null || changes.length === 0) return 0
    const before = this.bytes
    if (before === 0) this.bufferedAt = performance.now()
    for (const { bytes } of changes) this.bytes += bytes
    this.buffered.push(changes)
    this.feed.budget.hold(changes)
    if (this.bytes >= this.wakeBytes) this.wake()
    return this.bytes - before
  }

  private unbuffer(): EncodedChange[] {
    const all: EncodedChange[] = []
    for (const changes of this.buffered) for (const change of changes) all.push(change)
    this.buffered = []
    this.feed.budget.release(all)
    return all
  }

  private fail(failure: Error): void {
    this.failure ??= failure
    this.unbuffer()
    this.catchUp?.end()
    this.wake()
  }

  private sleep(ms: number, wakeBytes: number): Promise<void> {
    if (this.bytes >= wakeBytes || this.failure !== null) return Promise.resolve()
    this.wakeBytes = wakeBytes
    return new Promise(resolve => {
      this.wake = () => {
        this.wakeBytes = Number.POSITIVE_INFINITY
        clearTimeout(timer)
        this.wake = () => undefined
        this.feed.budget.wakeUps.run(resolve)
      }
      const timer = setTimeout(this.wake, ms)
    })
  }
}
