// Judges a working link by its recent round trips. TCP hides a lost packet, but resends it only
// after 200 ms or more, so loss shows as late pings among prompt ones. A stalled process also makes
// pings late. A delay therefore counts only after the time that ping and pong may have waited in
// the two processes (read-delay.ts) has been subtracted.

type Sample = { readonly micros: number; readonly isLate: boolean; readonly isSlow: boolean }

export const SAMPLES_MAX = 48
/** TCP's shortest retransmission timeout, less the overestimate of both read delays. */
const LATE_MICROS = 100_000
/** A link is slow if this many round trips in a row have spent SLOW_MICROS in the network. */
const SLOW_SAMPLES = 12
const SLOW_MICROS = 150_000
/** Separate runs of late pings that make a link lossy. An outage or a change of route is one run. */
const LOSSY_RUNS = 4

export class LinkQuality {
  private samples: readonly Sample[] = []
  private isLossy = false

  get state(): 'ok' | 'lossy' | 'slow' {
    if (this.isLossy) return 'lossy'
    const slow = this.samples.slice(-SLOW_SAMPLES).filter(({ isSlow }) => isSlow)
    return slow.length === SLOW_SAMPLES ? 'slow' : 'ok'
  }

  get roundTripMicros(): number | null {
    const recent = this.samples.slice(-SLOW_SAMPLES)
    return recent.length === 0 ? null : Math.min(...recent.map(({ micros }) => micros))
  }

  get lossRatio(): number {
    if (this.lateRuns === 0) return 0
    // Pings from before the first loss would dilute the ratio.
    const first = this.isLossy ? this.samples.findIndex(({ isLate }) => isLate) : 0
    return this.samples.filter(({ isLate }) => isLate).length / (this.samples.length - first)
  }

  /** Whether a round trip is long enough to be late or slow. */
  isSuspicious(micros: number): boolean {
    return micros >= SLOW_MICROS || this.isLate(micros)
  }

  /**
   * Records a round trip, of which at most `waitedMicros` were spent in the two processes (null:
   * unknown). Returns whether the link needs further examination.
   */
  add(micros: number, waitedMicros: number | null): boolean {
    if (waitedMicros === null && this.isSuspicious(micros)) return true
    const networkMicros = micros - (waitedMicros ?? 0)
    const [isLate, isSlow] = [this.isLate(networkMicros), networkMicros >= SLOW_MICROS]
    // A stall may explain the delay, so the sample says nothing about the link.
    if (this.isLate(micros) && !isLate && !isSlow) return false
    this.samples = [...this.samples.slice(1 - SAMPLES_MAX), { micros, isLate, isSlow }]
    this.isLossy = this.lateRuns >= (this.isLossy ? LOSSY_RUNS / 2 : LOSSY_RUNS)
    return isLate || isSlow || this.isLossy
  }

  private isLate(micros: number): boolean {
    return micros - (this.roundTripMicros ?? micros) >= LATE_MICROS
  }

  private get lateRuns(): number {
    return this.samples.filter(({ isLate }, at, all) => !isLate && all[at - 1]?.isLate).length
  }
}
