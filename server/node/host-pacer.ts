// The host's pacer (base/pacer.ts) with a clock, for bulk work that runs outside the core. It
// also measures the thread's lag, since no replica sees how long a request has waited in its socket.

import { setTimeout as sleep } from 'node:timers/promises'
import { type BulkKind, type BulkWork, Pacer } from '../base/pacer.ts'
import { monotonicMicros } from '../process/clock.ts'

/** The thread's lag is how late a timer of this length fires. */
const PROBE_MS = 4

export class HostPacer {
  /** The part that the host's replicas use. */
  readonly core = new Pacer()
  private isProbing = false

  /** Measures the thread's lag for as long as bulk work runs beside busy clients. */
  watchThread(now: number): void {
    const { core } = this
    if (this.isProbing || !core.isActive(now) || !core.hasBusyClients(now)) return
    this.isProbing = true
    setTimeout(() => this.onProbe(now + PROBE_MS * 1000), PROBE_MS).unref()
  }

  private onProbe(dueAt: number): void {
    const now = monotonicMicros()
    this.isProbing = false
    this.watchThread(now)
    this.core.threadLagMicros = this.isProbing ? Math.max(0, now - dueAt) : 0
  }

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
