// Decides when a snapshot reader asks the groups to pause its keys' writers, and for how long.
// A pause that runs out is followed by an equally long rest, and then by a pause of twice the
// length, so that slow disks or links still leave an instant without changes.

import { SNAPSHOT_PAUSE_MS, SNAPSHOT_PAUSE_MS_MAX } from '../../base/limits.ts'

/** A pause must last for this many rounds: to begin, to drain the writes in flight, and to check. */
const ROUNDS_PER_PAUSE = 5

export class PauseSchedule {
  private lengthMs = 0
  private endsAt = Number.NEGATIVE_INFINITY
  /** The unfinished commits that blocked the read when the last pause began. */
  private blockers: ReadonlySet<string> = new Set()

  remainingMs(nowMs: number): number {
    return Math.min(this.lengthMs, Math.max(0, Math.floor(this.endsAt - nowMs)))
  }

  /** Called after a round, of `roundMs`, that failed because of writers. */
  onDisturbed(blockers: readonly string[], time: { nowMs: number; roundMs: number }): void {
    if (time.nowMs < this.endsAt + this.lengthMs) return
    // A commit that has outlasted a whole pause is stuck, and pausing others does not help.
    if (blockers.some(name => this.blockers.has(name))) return
    this.blockers = new Set(blockers)
    const wanted = Math.max(SNAPSHOT_PAUSE_MS, 2 * this.lengthMs, ROUNDS_PER_PAUSE * time.roundMs)
    this.lengthMs = Math.min(SNAPSHOT_PAUSE_MS_MAX, Math.ceil(wanted))
    this.endsAt = time.nowMs + this.lengthMs
  }
}
