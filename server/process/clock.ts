// The process's clock, and an alarm based on it. Decisions use monotonic time, which cannot be set.
// Wall time is used only in records and pages.

import type { Now } from '../base/contract.ts'
import { HEARTBEAT_MS } from '../base/limits.ts'

export type Clock = {
  now(): Now
  /** The monotonic part of `now`, without the cost of reading the wall clock. */
  micros(): number
}

export const systemClock: Clock = {
  now: () => {
    // Read the wall clock first. Spans use the largest difference between the clocks, which a stall
    // between the readings would otherwise inflate (telemetry/traces/wall-time.ts).
    const wallMs = Date.now()
    return { micros: monotonicMicros(), wallMs }
  },
  micros: monotonicMicros,
}

/** Whole µs since some fixed time before this process began. */
export function monotonicMicros(): number {
  // Destructuring would allocate an iterator until the function is optimized.
  const time = process.hrtime()
  return time[0] * 1_000_000 + Math.floor(time[1] / 1000)
}

const DELAY_MS_MAX = 2 ** 31 - 1
/**
 * If the deadline has moved later, a timer that is due within this time is postponed. It would
 * otherwise wake a follower for nothing between two heartbeats.
 */
const STALE_MICROS = 2 * HEARTBEAT_MS * 1000
/** The timer is postponed only if the deadline has moved by more than this. */
const SLACK_MICROS = 50_000
/**
 * The least time between two postponements. Each costs about as much as a wake-up of a busy
 * process.
 */
const POSTPONE_INTERVAL_MICROS = 2_000

/**
 * One timer for the next deadline. It may fire early, so the callback must check the clock. Times
 * are in µs of the process's clock, and Infinity means never.
 */
export class Alarm {
  private readonly onTime: () => void
  private timer: NodeJS.Timeout | null = null
  private at = Number.POSITIVE_INFINITY
  private movedAt = Number.NEGATIVE_INFINITY

  constructor(onTime: () => void) {
    this.onTime = onTime
  }

  /** Ensures that `onTime` is called no later than `at`. */
  set(at: number, now: number): void {
    if (at === Number.POSITIVE_INFINITY) return
    if (at >= this.at) {
      // Postpone the timer to avoid a useless wake-up, but not at every step of a busy replica.
      const isStale = this.at - now < STALE_MICROS && at - this.at > SLACK_MICROS
      if (!isStale || now - this.movedAt < POSTPONE_INTERVAL_MICROS) return
      this.movedAt = now
    }
    this.clear()
    const delayMs = Math.min(DELAY_MS_MAX, Math.max(1, Math.ceil((at - now) / 1000)))
    this.at = at
    this.timer = setTimeout(() => {
      this.clear()
      this.onTime()
    }, delayMs)
  }

  clear(): void {
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    this.at = Number.POSITIVE_INFINITY
  }
}
