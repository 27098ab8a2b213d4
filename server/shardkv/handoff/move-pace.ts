// The rate at which a group takes the log commands of moves: incoming chunks, and sweeps. Every
// replica applies them, so the slowest host's pacer (base/pacer.ts) decides. Followers report their
// host's rate to the leader. A straggler slows the work down further, but never stops it.

import type { MachineContext } from '../../base/machine.ts'
import { RATE_MAX, RATE_MIN } from '../../base/pacer.ts'

type Context = MachineContext<unknown>

const REPORT_MICROS = 100_000
/** A report lapses after this time, since a follower at the full rate sends none. */
const REPORT_VALID_MICROS = 1_000_000
const STRAGGLER_RATE = RATE_MIN / 4

export class MovePace {
  /** By follower. */
  private readonly reports = new Map<number, { readonly rate: number; readonly at: number }>()
  private hasApplied = false
  private reportAt = 0

  /** Notes that a chunk or a sweep is being applied. */
  onCommand(): void {
    this.hasApplied = true
  }

  /** Sends a follower's report if it is due. */
  onApplied(context: Context): void {
    if (!this.hasApplied) return
    this.hasApplied = false
    const { pacer, now, leader, self } = context
    if (leader === null || leader === self.replica || now.micros < this.reportAt) return
    this.reportAt = now.micros + REPORT_MICROS
    // The leader pays for the work. An empty step tells this host's pacer that a move is running.
    pacer.spend('move', { bytes: 0 }, now.micros)
    const rate = Math.floor(pacer.rateOf('move', now.micros))
    if (rate < RATE_MAX)
      context.send([{ gid: self.gid, replica: leader }], { type: 'moveRate', rate })
  }

  onReport(replica: number, rate: number, micros: number): void {
    this.reports.set(replica, { rate, at: micros })
  }

  /** The group's rate, in cost per second. */
  rate({ pacer, now, hasStraggler }: Context): number {
    let least = hasStraggler ? STRAGGLER_RATE : pacer.rateOf('move', now.micros)
    for (const { rate, at } of this.reports.values())
      if (now.micros < at + REPORT_VALID_MICROS) least = Math.min(least, rate)
    return Math.floor(least)
  }
}
