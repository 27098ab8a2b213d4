// What goes on being so is said once, and again after a while: a node that is turned away comes back
// every second. Only so much is remembered, and nothing new is said while all of that is fresh, or
// strangers could fill a log with names that they make up.

const AGAIN_MS = 10 * 60_000
const REMEMBERED_MAX = 64

export class Rarely {
  /** What was said → when, ms; oldest first. */
  private readonly said = new Map<string, number>()
  private readonly nowMs: () => number

  constructor(nowMs = () => performance.now()) {
    this.nowMs = nowMs
  }

  /** Whether this is to be said now. */
  admits(what: string): boolean {
    const now = this.nowMs()
    for (const [old, at] of this.said) {
      if (now - at < AGAIN_MS) break
      this.said.delete(old)
    }
    if (this.said.has(what) || this.said.size >= REMEMBERED_MAX) return false
    this.said.set(what, now)
    return true
  }
}
