// How long work that nobody waits for leaves the processors to clients: not at all where there are none.

import { IDLE_MS, REST_MS_MAX, REST_SHARE } from '../../base/limits.ts'

export class Rest {
  /** When a client asked the group for something last, µs. */
  private askedAt = Number.NEGATIVE_INFINITY

  onRequest(micros: number): void {
    this.askedAt = micros
  }

  isIdle(micros: number): boolean {
    return micros - this.askedAt >= IDLE_MS * 1_000
  }

  /** When the next step is due, after one that has ended at `micros`. */
  endsAt(micros: number, tookMicros: number): number {
    if (this.isIdle(micros)) return micros
    return micros + Math.min(REST_SHARE * tookMicros, REST_MS_MAX * 1_000)
  }
}
