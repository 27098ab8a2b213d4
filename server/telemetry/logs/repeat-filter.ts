// Suppresses repeats of a log line for ten minutes, since a rejected node retries every second.
// While the table is full, new lines are suppressed too, so that unauthenticated clients cannot
// flood the log with invented names.

const AGAIN_MS = 10 * 60_000
const REMEMBERED_MAX = 64

export class RepeatFilter {
  /** Key → when it was last logged, in ms; oldest first. */
  private readonly loggedAt = new Map<string, number>()
  private readonly nowMs: () => number

  constructor(nowMs = () => performance.now()) {
    this.nowMs = nowMs
  }

  /** Whether the line with this key should be logged now. */
  admits(what: string): boolean {
    const now = this.nowMs()
    for (const [old, at] of this.loggedAt) {
      if (now - at < AGAIN_MS) break
      this.loggedAt.delete(old)
    }
    if (this.loggedAt.has(what) || this.loggedAt.size >= REMEMBERED_MAX) return false
    this.loggedAt.set(what, now)
    return true
  }
}
