// Wakes a request that waits for one key. The request joins the feed, reads the key, and only then
// sleeps, so no change falls between the read and the sleep. Whenever the feed cannot vouch for
// that, the listener tells the request to read again.

import type { ByteString } from '../../base/bytes.ts'
import type { ClusterFeed } from './cluster-feed.ts'
import { UNKNOWN } from './cursor.ts'
import type { EncodedChange } from './event-text.ts'
import type { Listener } from './listener-index.ts'
import { TICK_MS } from './ticks.ts'

/** The most changes kept for a busy request. Beyond that, one read replaces them. */
const CHANGES_MAX = 4

export class KeyListener implements Listener {
  readonly prefix: ByteString
  private readonly feed: ClusterFeed
  private readonly shard: number
  private readonly signal: AbortSignal
  private changes: EncodedChange[] = []
  private isReadDue = false
  /** Whether the feed had a position in the shard when the last read began. */
  private wasFed: boolean
  private pollMs = 1
  private wake: () => void = () => undefined

  constructor(feed: ClusterFeed, key: ByteString, shard: number, signal: AbortSignal) {
    this.prefix = key
    this.feed = feed
    this.shard = shard
    this.signal = signal
    feed.join(this, shard)
    this.wasFed = this.isFed
    signal.addEventListener('abort', this.interrupt)
  }

  close(): void {
    this.signal.removeEventListener('abort', this.interrupt)
    this.feed.leave(this)
  }

  /**
   * Waits for changes of the key, which may be older than the last read. Resolves to null if the
   * key must be read again, or the signal is aborted.
   */
  async next(): Promise<readonly EncodedChange[] | null> {
    for (;;) {
      // The feed skips the changes before its first position in the shard.
      if (this.isFed && !this.wasFed) this.isReadDue = true
      if (this.isReadDue || this.changes.length > 0 || this.signal.aborted) break
      await this.sleep()
      // During an outage a read either finds the change, or fails and sends the client elsewhere.
      if (this.feed.stalled.has(this.shard)) this.isReadDue = true
    }
    const changes = this.isReadDue || this.signal.aborted ? null : this.changes
    this.changes = []
    this.isReadDue = false
    this.wasFed = this.isFed
    return changes
  }

  /** Makes the current or next call of `next` resolve to null. */
  readonly interrupt = (): void => {
    this.isReadDue = true
    this.wake()
  }

  onChanges(changes: readonly EncodedChange[]): void {
    for (const change of changes) {
      if (change.key !== this.prefix) continue
      if (this.changes.length === CHANGES_MAX) return this.interrupt()
      this.changes.push(change)
      this.wake()
    }
  }

  onLost(_reason: string, shard: number | null): void {
    if (shard === null || shard === this.shard) this.interrupt()
  }

  private get isFed(): boolean {
    return this.feed.versionOf(this.shard) !== UNKNOWN
  }

  private sleep(): Promise<void> {
    this.pollMs = this.isFed ? TICK_MS : Math.min(TICK_MS, 2 * this.pollMs)
    return new Promise(resolve => {
      this.wake = () => {
        clearTimeout(timer)
        this.wake = () => undefined
        this.feed.budget.wakeUps.run(resolve)
      }
      const timer = setTimeout(this.wake, this.pollMs)
    })
  }
}
