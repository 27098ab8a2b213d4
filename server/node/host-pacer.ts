// The host's pacer (base/pacer.ts) with a clock, for bulk work that runs outside the core.

import { setTimeout as sleep } from 'node:timers/promises'
import { type BulkKind, type BulkWork, Pacer } from '../base/pacer.ts'
import { monotonicMicros } from '../process/clock.ts'

export class HostPacer {
  /** The part that the host's replicas use. */
  readonly core = new Pacer()

  /** Accounts for one step, and resolves when the caller may start its next one. */
  async pace(kind: BulkKind, work: BulkWork): Promise<void> {
    const ms = this.spend(kind, work)
    if (ms > 0) await sleep(ms)
  }

  /** Accounts for one step, and returns the pause before the next one, in whole ms. */
  spend(kind: BulkKind, work: BulkWork): number {
    const now = monotonicMicros()
    return Math.floor((this.core.spend(kind, work, now) - now) / 1000)
  }

  /** The cost that one step should have. */
  stepCost(kind: BulkKind): number {
    return this.core.stepCost(kind, monotonicMicros())
  }
}
