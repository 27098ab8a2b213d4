// Log time: the timestamps that a leader writes into the log. Sessions expire by them, so they must
// not follow a wall clock that is set far ahead. Log time therefore advances by what the monotonic
// clock has measured since the last timestamp, and jumps towards the wall clock only within a
// budget. The budget holds up to a day, for machines that slept or were off, and refills by one
// second per second. Every replica deducts the jumps that it sees in the log from its own budget,
// whichever leader wrote them, so a change of leader does not reset the budget. The budget itself
// is not replicated.

import type { Now } from '../base/contract.ts'
import { LOG_TIME_AHEAD_MS } from '../base/limits.ts'
import { openBatch } from '../paxos/batch.ts'
import type { PeerState } from '../paxos/state.ts'

/** While the wall clock is behind log time, log time runs at this rate, so that it never stops. */
const SLOW_RATE = 0.5

export class LogTime {
  /** The latest timestamp seen in the log, in ms since 1970; null if there was none. */
  private latest: number | null = null
  /** When that timestamp was seen, in µs on the monotonic clock. */
  private seenAt = 0
  /** How far log time could jump ahead as of `seenAt`, ms. */
  private budget = LOG_TIME_AHEAD_MS

  /** The timestamp that a leader would write now. */
  at({ wallMs, micros }: Now): number {
    if (this.latest === null) return wallMs
    const measured = this.measured(micros)
    const max = this.latest + measured + this.budgetAfter(measured)
    const min = this.latest + SLOW_RATE * measured
    return Math.floor(Math.min(max, Math.max(min, wallMs)))
  }

  /** Notes the timestamp of an applied slot; 0 means that the slot has none. */
  observe(loggedMs: number, micros: number): void {
    if (loggedMs === 0) return
    if (this.latest !== null) {
      if (loggedMs <= this.latest) return
      const measured = this.measured(micros)
      const ahead = Math.max(0, loggedMs - this.latest - measured)
      this.budget = Math.max(0, this.budgetAfter(measured) - ahead)
    }
    this.latest = loggedMs
    this.seenAt = micros
  }

  /** The ms that have passed on the monotonic clock since `seenAt`. */
  private measured(micros: number): number {
    return Math.max(0, micros - this.seenAt) / 1000
  }

  private budgetAfter(measured: number): number {
    return Math.min(LOG_TIME_AHEAD_MS, this.budget + measured)
  }
}

/** Restores log time at startup from the newest applied slot that has a timestamp. */
export function restoreLogTime({ log, applied, now }: PeerState): LogTime {
  const time = new LogTime()
  let loggedMs = 0
  for (let slot = applied; slot >= log.first && loggedMs === 0; slot--) {
    const entry = log.get(slot)
    if (entry !== undefined) loggedMs = openBatch(entry.value).wallMs
  }
  time.observe(loggedMs, now)
  return time
}
