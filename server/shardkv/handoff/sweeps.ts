// Proposes the `sweep` commands that delete a released shard or a discarded copy, a few keys at a
// time. The steps of all shards share one throttle, so that clients are still served.

import type { MachineContext } from '../../base/machine.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { Throttle } from './throttle.ts'

type Context = MachineContext<ShardkvReply>

export class Sweeps {
  /**
   * The sweeps in the log's queue: their shard, when they were proposed (µs), and how many remain.
   */
  private proposed: { readonly shard: number; readonly at: number; steps: number } | null = null
  private nextAt = 0
  private readonly throttle: Throttle

  constructor(throttle: Throttle) {
    this.throttle = throttle
  }

  clear(): void {
    this.proposed = null
    this.nextAt = 0
  }

  /**
   * Proposes the next steps when they are due. Returns when to call again, µs, or null to wait
   * until they are applied.
   */
  tick(shard: number, { now: { micros }, propose }: Context): number | null {
    if (this.proposed !== null) return null
    if (micros < this.nextAt) return this.nextAt
    // Extra steps are harmless: a sweep after the last key does nothing.
    const step = encodeCommand({ type: 'sweep', shard })
    let steps = 0
    while (steps < this.throttle.stride(micros) && propose(step, null) === 'taken') steps += 1
    if (steps > 0) this.proposed = { shard, at: micros, steps }
    return null
  }

  onApplied(shard: number, { now: { micros } }: Context): void {
    if (this.proposed?.shard !== shard) return
    this.proposed.steps -= 1
    if (this.proposed.steps > 0) return
    this.nextAt = this.throttle.nextStepAt(micros, micros - this.proposed.at)
    this.proposed = null
  }
}
