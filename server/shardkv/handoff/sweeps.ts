// Proposes the `sweep` commands that delete a released shard or a discarded copy, a few keys at a
// time. The steps of all shards take turns, at the group's rate (move-pace.ts).

import type { MachineContext } from '../../base/machine.ts'
import { costOf, paidAt, stepCostAt } from '../../base/pacer.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { MovePace } from './move-pace.ts'

type Context = MachineContext<ShardkvReply>

export class Sweeps {
  /** The shard whose sweep is in the log's queue. */
  private proposed: number | null = null
  private latestShard: number | null = null
  private nextAt = 0
  private readonly pace: MovePace

  constructor(pace: MovePace) {
    this.pace = pace
  }

  clear(): void {
    this.proposed = null
    this.nextAt = 0
  }

  /**
   * Proposes the next steps when they are due. Returns when to call again, µs, or null to wait
   * until they are applied. `keys` is about how many the shard had.
   */
  tick(
    { shard, keys }: { readonly shard: number; readonly keys: number },
    context: Context,
  ): number | null {
    if (this.proposed !== null) return null
    const { micros } = context.now
    if (micros < this.nextAt) return this.nextAt
    const { sweepKeys } = context.rules.current
    const rate = this.pace.rate(context)
    // Sessions are not among `keys`, so a shard that outlasts its first sweep is charged in full.
    const isFirst = shard !== this.latestShard
    this.latestShard = shard
    const fitting = Math.floor(stepCostAt(rate) / costOf({ bytes: 0, keys: sweepKeys }))
    const wanted = isFirst ? Math.min(fitting, Math.ceil(keys / sweepKeys)) : fitting
    const steps = Math.max(1, wanted)
    // Each command scans the store's unflushed changes, so one large command is cheaper than many.
    const command = encodeCommand({ type: 'sweep', shard, steps })
    if (context.propose(command, null) !== 'taken') return null
    this.proposed = shard
    const work = {
      bytes: 0,
      keys: Math.min(isFirst ? keys : Number.POSITIVE_INFINITY, steps * sweepKeys),
    }
    this.nextAt = Math.max(
      context.pacer.spend('move', work, micros),
      paidAt({ after: 0, cost: costOf(work), rate }, micros),
    )
    return null
  }

  onApplied(shard: number): void {
    if (this.proposed === shard) this.proposed = null
  }
}
