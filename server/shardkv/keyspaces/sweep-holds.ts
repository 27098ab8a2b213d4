// The revisions that snapshots are reading. The leader begins no sweep beyond them, so a compaction
// does not end a snapshot. Nothing here is replicated: the next page tells a new leader.

/** A snapshot that reads no page for this long loses its hold. */
export const HOLD_MS = 30_000

export class SweepHolds {
  /** Revision → when its hold ends, in ms of the group's time. */
  private readonly ends = new Map<number, number>()

  hold(revision: number, time: number): void {
    this.ends.delete(revision)
    this.ends.set(revision, time + HOLD_MS)
    for (const [held, end] of this.ends) {
      if (end > time) return
      this.ends.delete(held)
    }
  }

  /** When a sweep up to this revision may begin. */
  endFor(target: number): number {
    let last = 0
    for (const [held, end] of this.ends) if (held < target) last = end
    return last
  }
}
