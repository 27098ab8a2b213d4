// Log lines for a full disk, its recovery, and slow writes.

import type { Log } from '../../process/log.ts'

/**
 * A log write that takes this long is reported. Every put waits for such a write, and at one second
 * a leader steps down.
 */
const SLOW_MS = 500
const SLOW_AGAIN_MS = 60_000

export class StorageLines {
  private readonly log: Log
  private readonly nowMs: () => number
  /** Log or store → when its writes began to fail for lack of space, in ms. */
  private readonly fullSince = new Map<'log' | 'store', number>()
  private slow = { writes: 0, worstMs: 0, loggedAt: Number.NEGATIVE_INFINITY }

  constructor(log: Log, nowMs = () => performance.now()) {
    this.log = log
    this.nowMs = nowMs
  }

  /** Records a write that failed for lack of space. Only the first of a series is logged. */
  onFull(part: 'log' | 'store'): void {
    if (this.fullSince.has(part)) return
    if (this.fullSince.size === 0) {
      const text = 'the disk is full: writes are blocked until space is freed in the data directory'
      this.log('error', text, { event: 'diskFull', part })
    }
    this.fullSince.set(part, this.nowMs())
  }

  /** Called after each synced write of the log. */
  onWrite({ ms }: { readonly ms: number }): void {
    if (this.fullSince.size > 0) this.onSpaceFreed('log')
    if (ms < SLOW_MS) return
    const { slow } = this
    slow.writes += 1
    slow.worstMs = Math.max(slow.worstMs, ms)
    if (this.nowMs() - slow.loggedAt < SLOW_AGAIN_MS) return
    const { writes, worstMs } = slow
    this.slow = { writes: 0, worstMs: 0, loggedAt: this.nowMs() }
    const fields = { event: 'diskSlow', writes, worstMs: Math.round(worstMs) }
    this.log('warn', 'the disk is slow: requests wait for its writes', fields)
  }

  /** Called after each flush of the store. */
  onRound(): void {
    if (this.fullSince.size > 0) this.onSpaceFreed('store')
  }

  private onSpaceFreed(part: 'log' | 'store'): void {
    const since = this.fullSince.get(part)
    if (since === undefined) return
    this.fullSince.delete(part)
    if (this.fullSince.size > 0) return
    const seconds = Math.round((this.nowMs() - since) / 1000)
    this.log('info', 'disk space is available again', { event: 'diskRoom', seconds })
  }
}
