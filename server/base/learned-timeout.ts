// How long to wait for a peer before its silence counts as a failure. Clients, connections between
// nodes and elections all use this one estimate.
//
// A fixed timeout is too short for a slow peer or too long for a dead one. This one is short while
// the peer is calm, and follows the longest recent delay. A mean and a deviation, as in TCP, would
// forget a stall after a few quick responses, and the next stall would be a false alarm again.

import { assert } from './assert.ts'

/** The timeout as a multiple of the longest recent delay. */
const MARGIN = 2
/** A delay counts half as much after this time. */
const HALF_LIFE_MS = 10_000

/** All times are in ms of one monotonic clock. */
export class LearnedTimeout {
  private readonly minMs: number
  private readonly maxMs: number
  /** The longest recent delay, as it counted at `peakAt`. */
  private peakMs = 0
  private peakAt = 0
  /** When the last incident was first noticed, and the timeout just before that. */
  private incidentAt = Number.NEGATIVE_INFINITY
  private incidentMs = 0

  constructor({ minMs, maxMs }: { readonly minMs: number; readonly maxMs: number }) {
    assert(minMs > 0 && minMs <= maxMs, 'a timeout has a range')
    this.minMs = minMs
    this.maxMs = maxMs
  }

  ms(now: number): number {
    if (this.peakMs === 0) return this.minMs
    const ms = MARGIN * this.peakMs * 2 ** ((this.peakAt - now) / HALF_LIFE_MS)
    if (ms <= this.minMs) this.peakMs = 0
    return Math.min(this.maxMs, Math.max(this.minMs, ms))
  }

  /**
   * Records a wait from `since` until now: one that a response has ended, or one that was given up.
   * Waits that overlap are one incident, which at most doubles the timeout. An outage of any length
   * thus delays the next failover little, and only repeated lateness makes the timeout long.
   */
  onWaited(since: number, now: number): void {
    const beforeMs = this.ms(now)
    if (MARGIN * (now - since) <= beforeMs) return
    if (since >= this.incidentAt) {
      this.incidentAt = now
      this.incidentMs = beforeMs
    }
    const countedMs = Math.min(now - since, this.incidentMs)
    if (MARGIN * countedMs <= beforeMs) return
    this.peakMs = countedMs
    this.peakAt = now
  }
}
