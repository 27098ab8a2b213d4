// Keeps a burst of log lines from filling a disk or hiding other lines. Each level may log
// LINES_MAX lines in ten seconds, followed by a count of the dropped ones. Levels are limited
// separately, so a burst of info lines cannot displace errors.

/** Enough to log in full a move of half of 64 shards, and their move back. */
export const LINES_MAX = 200
const WINDOW_MS = 10_000

type Window = { lines: number; leftOut: number }

export class LineBound<Kind extends string> {
  private readonly windows = new Map<Kind, Window>()
  private readonly tell: (kind: Kind, leftOut: number, seconds: number) => void
  private readonly nowMs: () => number
  private since = Number.NEGATIVE_INFINITY
  private timer: NodeJS.Timeout | null = null

  /** `onDropped` is called at the end of a window, once for each kind that had lines dropped. */
  constructor(
    tell: (kind: Kind, leftOut: number, seconds: number) => void,
    nowMs = () => performance.now(),
  ) {
    this.tell = tell
    this.nowMs = nowMs
  }

  admits(kind: Kind): boolean {
    if (this.nowMs() - this.since >= WINDOW_MS) this.begin()
    const window = this.windows.get(kind) ?? { lines: 0, leftOut: 0 }
    this.windows.set(kind, window)
    if (window.lines < LINES_MAX) {
      window.lines += 1
      return true
    }
    window.leftOut += 1
    if (this.timer === null) {
      this.timer = setTimeout(this.begin, Math.max(1, this.since + WINDOW_MS - this.nowMs()))
      this.timer.unref()
      process.once('exit', this.begin) // the process may end before the timer
    }
    return false
  }

  private readonly begin = (): void => {
    const seconds = Math.round((this.nowMs() - this.since) / 1000)
    const windows = [...this.windows]
    this.windows.clear()
    this.since = this.nowMs()
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    process.removeListener('exit', this.begin)
    for (const [kind, { leftOut }] of windows) if (leftOut > 0) this.tell(kind, leftOut, seconds)
  }
}
