// The latest log writes. A disk that turns slow completes so few writes that a quantile over minutes
// is slow to move; the median of the latest few moves at once, and ignores a single stall.

const KEPT = 31
const WINDOW_MS = 20_000
/** Fewer writes count only if they took a good part of the window. */
const WRITES_MIN = 5

export class RecentSyncs {
  private readonly durations = new Float64Array(KEPT)
  private readonly times = new Float64Array(KEPT).fill(Number.NEGATIVE_INFINITY)
  private next = 0

  add(durationMs: number, nowMs: number): void {
    this.durations[this.next] = durationMs
    this.times[this.next] = nowMs
    this.next = (this.next + 1) % KEPT
  }

  /** In ms; 0 if there were too few writes to tell. */
  median(nowMs: number): number {
    const recent = this.durations.filter((_, index) => nowMs - (this.times[index] ?? 0) < WINDOW_MS)
    const median = recent.sort()[(recent.length - 1) >> 1] ?? 0
    return recent.length >= WRITES_MIN || median >= WINDOW_MS / WRITES_MIN ? median : 0
  }
}
