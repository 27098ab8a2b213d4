// Bounds how long a frame has waited in this process's socket, whether the process was busy,
// starved of CPU or suspended. The event loop reads its sockets between any two ticks of a timer,
// so a frame that is read now arrived after the last tick but one. A process can also stall just
// before a write, so the timer's lateness is summed as well. The timer costs wake-ups, and
// runs only while a link is being examined.

import { monotonicMicros } from '../../process/clock.ts'

const TICK_MS = 20
/** The part of a pause between two ticks that is no stall. */
const PUNCTUAL_MICROS = 1_500 * TICK_MS
/** The timer outlasts the pause between two pings of an examination, even with retransmissions. */
const TICKS = 150

export class ReadDelay {
  private timer: NodeJS.Timeout | null = null
  private ticksLeft = 0
  private stalledBefore = 0
  private lastTickAt: number | null = null
  private previousTickAt: number | null = null

  /** The bound in µs for a frame that is being handled now; null unless the timer was running. */
  get micros(): number | null {
    return this.previousTickAt === null ? null : monotonicMicros() - this.previousTickAt
  }

  /** The total time in which this process has stalled while the timer ran, in µs. */
  get stalledMicros(): number {
    return this.stalledUntil(monotonicMicros())
  }

  /** Starts the timer, or keeps it running. */
  extend(): void {
    this.ticksLeft = TICKS
    this.lastTickAt ??= monotonicMicros()
    // An interval may fire twice among other slow timers, without a read in between.
    this.timer ??= setTimeout(() => setImmediate(() => this.tick()), TICK_MS).unref()
  }

  stop(): void {
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    this.lastTickAt = null
    this.previousTickAt = null
  }

  private stalledUntil(now: number): number {
    return this.stalledBefore + Math.max(0, now - (this.lastTickAt ?? now) - PUNCTUAL_MICROS)
  }

  private tick(): void {
    if (this.timer === null) return
    const now = monotonicMicros()
    this.stalledBefore = this.stalledUntil(now)
    this.previousTickAt = this.lastTickAt
    this.lastTickAt = now
    this.ticksLeft -= 1
    if (this.ticksLeft <= 0) this.stop()
    else this.timer.refresh()
  }
}
