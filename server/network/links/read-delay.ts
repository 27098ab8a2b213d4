// Bounds how long a frame has waited in this process's socket, whether the process was busy,
// starved of CPU or suspended. The event loop reads its sockets between any two ticks of a timer,
// so a frame that is read now arrived after the last tick but one. The timer costs wake-ups, and
// runs only while a link is being examined.

import { monotonicMicros } from '../../process/clock.ts'

const TICK_MS = 20
/** The timer outlasts the pause between two pings of an examination, even with retransmissions. */
const TICKS = 150

export class ReadDelay {
  private timer: NodeJS.Timeout | null = null
  private ticksLeft = 0
  private lastTickAt: number | null = null
  private previousTickAt: number | null = null

  /** The bound in µs for a frame that is being handled now; null unless the timer was running. */
  get micros(): number | null {
    return this.previousTickAt === null ? null : monotonicMicros() - this.previousTickAt
  }

  /** Starts the timer, or keeps it running. */
  extend(): void {
    this.ticksLeft = TICKS
    this.timer ??= setInterval(() => this.tick(), TICK_MS).unref()
  }

  stop(): void {
    if (this.timer !== null) clearInterval(this.timer)
    this.timer = null
    this.lastTickAt = null
    this.previousTickAt = null
  }

  private tick(): void {
    this.previousTickAt = this.lastTickAt
    this.lastTickAt = monotonicMicros()
    this.ticksLeft -= 1
    if (this.ticksLeft <= 0) this.stop()
  }
}
