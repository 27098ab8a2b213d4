// A container's CPU quota: a process runs for its share of each period, and then stops until the
// next one. A share that it leaves unused is lost.

const PERIOD = 100_000

/** Times are in µs of the world. */
export class Quota {
  private readonly allowed: number
  private periodAt: number
  private used = 0
  private freeAt = 0

  /** `share` of a core, up to 1. The first period begins at `startAt`. */
  constructor(share: number, startAt = 0) {
    this.allowed = Math.round(share * PERIOD)
    this.periodAt = startAt
  }

  /** Runs `micros` of work behind all earlier work. Returns how long after `now` it is done. */
  spend(now: number, micros: number): number {
    let at = Math.max(now, this.freeAt)
    for (let left = Math.ceil(micros); left > 0;) {
      if (this.used === this.allowed) at = Math.max(at, this.periodAt + PERIOD)
      if (at >= this.periodAt + PERIOD) {
        this.periodAt = at - ((at - this.periodAt) % PERIOD)
        this.used = 0
      }
      const slice = Math.min(left, this.allowed - this.used, this.periodAt + PERIOD - at)
      this.used += slice
      at += slice
      left -= slice
    }
    this.freeAt = at
    return at - now
  }
}
