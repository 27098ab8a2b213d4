// Converts the core's monotonic µs to the cluster's time, in µs since 1970. Wall time comes truncated
// to whole ms, so the largest observed difference between the two clocks is the most accurate. The
// estimate restarts every minute, to follow adjustments of the wall clock.
//
// If this node's clock is off, its measured offset is subtracted here, before any span exists. The
// archive's indexes, its retention and external collectors then all see one time.

import type { Now } from '../../base/contract.ts'
import { type ClockOffset, exceeds } from '../../network/links/report.ts'

const WINDOW_MICROS = 60_000_000
/** A wall clock that falls back by more than this has been set, and is followed at once. */
const STEP_MICROS = 100_000
/** Smaller offsets are normal with NTP, and are left alone. */
const CORRECTION_MS_MIN = 100

export class WallTime {
  /** How far this node's clock is taken to be ahead of the cluster's; normally 0. */
  correctionMs = 0
  /** Local wall time minus monotonic time, in µs. */
  private local = Number.NEGATIVE_INFINITY
  /** The largest difference in the current window, which replaces `local` when that ends. */
  private nextLocal = Number.NEGATIVE_INFINITY
  private windowEnd = Number.NEGATIVE_INFINITY

  /** The cluster's time minus monotonic time, in µs. */
  get offset(): number {
    return this.local - this.correctionMs * 1000
  }

  note({ micros, wallMs }: Now): void {
    const local = wallMs * 1000 - micros
    const isSetBack = local < this.local - STEP_MICROS
    if (local > this.nextLocal || isSetBack) this.nextLocal = local
    if (micros >= this.windowEnd || isSetBack) {
      this.windowEnd = micros + WINDOW_MICROS
      this.local = this.nextLocal
      this.nextLocal = local
    } else if (local > this.local) this.local = local
  }

  /** Keeps the correction while it fits the measurement, since each change distorts open spans. */
  correct(clock: ClockOffset): void {
    if (Math.abs(clock.offsetMs - this.correctionMs) <= clock.uncertaintyMs) return
    this.correctionMs = exceeds(clock, CORRECTION_MS_MIN) ? clock.offsetMs : 0
  }

  /** Converts a monotonic time to whole µs since 1970. */
  of(micros: number): number {
    return Math.round(micros + this.offset)
  }
}
