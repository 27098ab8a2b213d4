// Limits the requests that start in one turn of the event loop. A turn reads every ready socket, and
// serving thousands of them can take seconds, during which the node hears nothing from its peers or
// its disk. The requests beyond the limit start in later turns, in order.

import { Fifo } from '../../base/fifo.ts'

/** A write takes several turns on each of two nodes, and all must fit well within a deadline. */
const TURN_MS = 15
const QUOTA_MIN = 8
const QUOTA_MAX = 512

export class Intake {
  /** At most one request of each connection. */
  private readonly deferred = new Fifo<() => void>()
  private readonly nowMs: () => number
  private quota = QUOTA_MAX
  /** The requests of this turn, and when the first of them started. */
  private count = 0
  private startedAt = 0

  constructor(nowMs = (): number => performance.now()) {
    this.nowMs = nowMs
  }

  /** Whether a request may start now. If so, it is counted. */
  tryStart(): boolean {
    if (this.count >= this.quota) return false
    this.count += 1
    if (this.count > 1) return true
    this.startedAt = this.nowMs()
    setImmediate(this.onTurnEnd)
    return true
  }

  /** Starts a request in a later turn, after `tryStart` has declined it. */
  defer(start: () => void): void {
    this.deferred.push(start)
  }

  private readonly onTurnEnd = (): void => {
    const tookMs = Math.max(0.001, this.nowMs() - this.startedAt)
    const fitting = (this.count * TURN_MS) / tookMs
    const quota = tookMs > TURN_MS ? fitting : Math.max(this.quota, fitting)
    this.quota = Math.max(QUOTA_MIN, Math.min(QUOTA_MAX, quota))
    this.count = 0
    while (this.deferred.length > 0 && this.tryStart()) this.deferred.shift()?.()
  }
}
