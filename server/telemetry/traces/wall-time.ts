// Converts the core's monotonic µs to µs since 1970. Wall time comes truncated to whole ms, so the
// largest observed difference between the two clocks is the most accurate. The estimate restarts
// every minute, to follow adjustments of the wall clock.

import type { Now } from '../../base/contract.ts'

const WINDOW_MICROS = 60_000_000

export class WallTime {
  /** Wall time minus monotonic time, in µs. */
  offset = Number.NEGATIVE_INFINITY
  /** The largest difference in the current window, which replaces `offset` when that ends. */
  private nextOffset = Number.NEGATIVE_INFINITY
  private windowEnd = Number.NEGATIVE_INFINITY

  note({ micros, wallMs }: Now): void {
    const offset = wallMs * 1000 - micros
    if (offset > this.nextOffset) this.nextOffset = offset
    if (micros >= this.windowEnd) {
      this.windowEnd = micros + WINDOW_MICROS
      this.offset = this.nextOffset
      this.nextOffset = offset
    } else if (offset > this.offset) this.offset = offset
  }

  /** Converts a monotonic time to whole µs since 1970. */
  of(micros: number): number {
    return Math.round(micros + this.offset)
  }
}
