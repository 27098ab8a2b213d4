// Deleting what a shard left behind, in steps through the log. Clients are served meanwhile: the next step
// waits for longer than the last one took, whichever shard it is for.

import type { MachineContext } from '../../base/machine.ts'
import { encodeCommand } from '../command.ts'
import type { ShardkvReply } from '../reply.ts'
import type { Rest } from './rest.ts'

type Context = MachineContext<ShardkvReply>

export class Sweeps {
  /** The shard whose step is in the log's queue, and since when, µs. */
  private proposed: { readonly shard: number; readonly at: number } | null = null
  private nextAt = 0
  private readonly rest: Rest

  constructor(rest: Rest) {
    this.rest = rest
  }

  clear(): void {
    this.proposed = null
    this.nextAt = 0
  }

  /** Proposes the next step, if it is time. When to look again, µs; null: once that one was applied. */
  tick(shard: number, { now: { micros }, propose }: Context): number | null {
    if (this.proposed !== null) return null
    if (micros < this.nextAt) return this.nextAt
    const isTaken = propose(encodeCommand({ type: 'sweep', shard }), null) === 'taken'
    if (isTaken) this.proposed = { shard, at: micros }
    return null
  }

  onApplied(shard: number, { now: { micros } }: Context): void {
    if (this.proposed?.shard !== shard) return
    this.nextAt = this.rest.endsAt(micros, micros - this.proposed.at)
    this.proposed = null
  }
}
