// How long a process waits for a pong before it replaces a connection and searches for a relay. Both
// cost handshakes, which help if the link is broken and do harm if the peer is slow. A late pong
// shows that the peer was slow. After two such false alarms, all channels of the process wait longer
// than those pongs took, until none has been late for a while.

import { PEER_SUSPECT_MS } from '../base/limits.ts'

/** How long a false alarm counts. */
const MEMORY_MS = 20_000
/** Shorter than the time after which a silent connection is closed anyway. */
export const PATIENCE_MS_MAX = 1_500
const MARGIN = 2

type FalseAlarm = { readonly endedAt: number; readonly tookMs: number }

/** All times are in ms of `performance.now`. */
export class Patience {
  private alarms: readonly FalseAlarm[] = []

  /** Records that a suspect connection has answered the ping of `pingedAt`. */
  onPong(pingedAt: number, now: number): void {
    const tookMs = now - pingedAt
    if (tookMs < PEER_SUSPECT_MS) return
    const earlier = this.recent(now)
    const last = earlier.at(-1)
    // One outage, or one stall of this process, delays the pongs of many channels, but counts once.
    this.alarms =
      last !== undefined && pingedAt < last.endedAt
        ? earlier.with(-1, { endedAt: last.endedAt, tookMs: Math.max(last.tookMs, tookMs) })
        : [...earlier, { endedAt: now, tookMs }]
  }

  /** Returns 0 unless peers have been slow. */
  waitMs(now: number): number {
    const [, secondLongest = 0] = this.recent(now)
      .map(({ tookMs }) => tookMs)
      .sort((one, other) => other - one)
    return Math.min(PATIENCE_MS_MAX, MARGIN * secondLongest)
  }

  private recent(now: number): readonly FalseAlarm[] {
    return this.alarms.filter(({ endedAt }) => now - endedAt < MEMORY_MS)
  }
}
