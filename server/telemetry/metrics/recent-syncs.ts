// Keeps the durations of the latest log writes, to detect a slow disk. A disk that turns slow
// completes so few writes that a quantile over minutes hardly moves. The median of the latest few
// moves at once, and ignores a single stall.

const WRITES_KEPT = 31
const WINDOW_MS = 20_000
/**
 * The writes needed for a median. Fewer suffice if they are so slow that this many would not fit
 * into the window.
 */
const WRITES_MIN = 5

export class RecentSyncs {
  private readonly durations = new Float64Array(WRITES_KEPT)
  private readonly times = new Float64Array(WRITES_KEPT).fill(Number.NEGATIVE_INFINITY)
  private next = 0

  add(durationMs: number, nowMs: number): void {
    this.durations[this.next] = durationMs
    this.times[this.next] = nowMs
    this.next = (this.next + 1) % WRITES_KEPT
  }

  /** The median duration of the recent writes in ms, or 0 if there were too few to tell. */
  median(nowMs: number): number {
    const recent = this.durations.filter((_, index) => nowMs - (this.times[index] ?? 0) < WINDOW_MS)
    const median = recent.sort()[(recent.length - 1) >> 1] ?? 0
    return recent.length >= WRITES_MIN || median >= WINDOW_MS / WRITES_MIN ? median : 0
  }
}
