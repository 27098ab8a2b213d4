// Keeps a burst of log lines from filling a disk or hiding other lines. Each level may log
// LINES_MAX lines in ten seconds, followed by a count of the dropped ones. Levels are limited
// separately, so a burst of info lines cannot displace errors.

/** Enough to log in full a move of half of 64 shards, and their move back. */
export const LINES_MAX = 200
const WINDOW_MS = 10_000

type Window = { lines: number; dropped: number }

export class LogRateLimit<Kind extends string> {
  private readonly windows = new Map<Kind, Window>()
  private readonly onDropped: (kind: Kind, dropped: number, seconds: number) => void
  private readonly nowMs: () => number
  private since = Number.NEGATIVE_INFINITY
  private timer: NodeJS.Timeout | null = null

  /** `onDropped` is called at the end of a window, once for each kind that had lines dropped. */
  constructor(
    onDropped: (kind: Kind, dropped: number, seconds: number) => void,
    nowMs = () => performance.now(),
  ) {
    this.onDropped = onDropped
    this.nowMs = nowMs
  }

  admits(kind: Kind): boolean {
    if (this.nowMs() - this.since >= WINDOW_MS) this.startWindow()
    const window = this.windows.getOrInsertComputed(kind, () => ({ lines: 0, dropped: 0 }))
    if (window.lines < LINES_MAX) {
      window.lines += 1
      return true
    }
    window.dropped += 1
    if (this.timer === null) {
      this.timer = setTimeout(this.startWindow, Math.max(1, this.since + WINDOW_MS - this.nowMs()))
      this.timer.unref()
      process.once('exit', this.startWindow) // the process may end before the timer
    }
    return false
  }

  private readonly startWindow = (): void => {
    const seconds = Math.round((this.nowMs() - this.since) / 1000)
    const windows = [...this.windows]
    this.windows.clear()
    this.since = this.nowMs()
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    process.removeListener('exit', this.startWindow)
    for (const [kind, { dropped }] of windows)
      if (dropped > 0) this.onDropped(kind, dropped, seconds)
  }
}
