// Pauses a group for a backup's cut: between the `fence` and `release` commands (backups.ts), the
// leader holds back all other proposals. The pause also ends on a timeout and with the leadership.
// Safety does not depend on the pause, since the release checks in the log that the group applied
// nothing else.

import { assert } from '../../base/assert.ts'
import type { MachineContext } from '../../base/machine.ts'

type Context = Pick<MachineContext<never>, 'now' | 'pauseProposals'>

/** How many ended cuts are remembered, so that a fence that arrives late starts no pause. */
const ENDED_MAX = 64

export class Fences {
  /** When the pause times out, µs; Infinity while nothing is paused. */
  endsAt = Number.POSITIVE_INFINITY
  private readonly open = new Set<string>()
  private readonly ended: string[] = []

  /** Pauses proposals for the cut. Concurrent backups share one pause, and cannot extend it. */
  raise(cut: string, pauseMs: number, context: Context): void {
    if (this.ended.includes(cut)) return
    if (this.open.size === 0) this.endsAt = context.now.micros + pauseMs * 1000
    this.open.add(cut)
    context.pauseProposals(true)
  }

  release(cut: string, context: Context): void {
    if (this.ended.push(cut) > ENDED_MAX) this.ended.shift()
    if (!this.open.delete(cut) || this.open.size > 0) return
    this.endsAt = Number.POSITIVE_INFINITY
    context.pauseProposals(false)
  }

  releaseAll(context: Context): void {
    for (const cut of this.open) this.release(cut, context)
    assert(this.endsAt === Number.POSITIVE_INFINITY, 'a pause ends with its last fence')
  }
}
