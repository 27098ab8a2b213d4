// Keeps a burst of lines from filling a disk or hiding what else happens: so many of each level in ten
// seconds, then a count of what was left out. Errors are not pushed out by moves of shards.

/** Moving half of 64 shards away and back is told whole. */
export const LINES_MAX = 200
const WINDOW_MS = 10_000

type Window = { lines: number; leftOut: number }

export class LineBound<Kind extends string> {
  private readonly windows = new Map<Kind, Window>()
  private readonly tell: (kind: Kind, leftOut: number, seconds: number) => void
  private readonly nowMs: () => number
  private since = Number.NEGATIVE_INFINITY
  private timer: NodeJS.Timeout | null = null

  /** `tell` is called once for each kind of which lines were left out, when the ten seconds are over. */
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
