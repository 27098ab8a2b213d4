// The commands that wait on the leader for a slot, and the size at which their batch is complete.
//
// A slot costs as much as dozens of the commands in it. If each batch left as soon as possible,
// clients would split into sets that take turns forever, each with its own small slots. So a batch
// waits for the clients of the slot in flight, and then for as long as each event-loop turn adds
// commands. On busy machines it also waits for its interval (paxos/batching.ts, and `awaitsMore` in
// replica.ts).

import { assert } from '../base/assert.ts'
import { GATHER_COMMANDS } from '../base/limits.ts'
import { BatchSizeEstimate } from '../paxos/batching.ts'
import type { Settings } from '../paxos/settings.ts'

export type Queued = {
  readonly command: Uint8Array
  /** The id of the request that waits for the command's result, or null. */
  readonly waiter: number | null
  /** When the command was queued, µs. */
  readonly at: number
}

export class CommandQueue {
  /** The number of commands. A field, because every step reads it several times. */
  length = 0
  private commands: Queued[] = []
  private bytes = 0
  /** The expected size of a batch, estimated from the commands that are queued or in flight. */
  private readonly batchSize = new BatchSizeEstimate()

  /** When the oldest command was queued, µs; Infinity if there is none. */
  get oldestAt(): number {
    return this.commands[0]?.at ?? Number.POSITIVE_INFINITY
  }

  isFull({ queueOps, queueBytes }: Settings): boolean {
    return this.length >= queueOps || this.bytes >= queueBytes
  }

  push(queued: Queued): void {
    this.length = this.commands.push(queued)
    this.bytes += queued.command.length
  }

  /**
   * Whether the next batch is large enough to propose. `inFlight` counts the commands in undecided
   * slots.
   */
  isComplete(inFlight: number, { batchWaitBytes }: Settings): boolean {
    const isNearlyAll = this.batchSize.isComplete(this.length, this.length + inFlight)
    return isNearlyAll || this.bytes >= batchWaitBytes
  }

  /**
   * Whether the next batch gains by waiting for an interval. A lone client has nobody to wait for,
   * and the group's own commands belong to transactions and moves, which hold up other requests.
   */
  mayFill(wasBatchShared: boolean): boolean {
    const isLone = this.length === 1 && !wasBatchShared
    if (isLone || this.length >= GATHER_COMMANDS) return false
    return this.commands.every(({ waiter }) => waiter !== null)
  }

  /** Removes the next batch: as many commands as fit the limits, and at least one. */
  takeBatch({ batchOps, batchBytes }: Settings): readonly Queued[] {
    let bytes = 0
    let count = 0
    for (const { command } of this.commands) {
      if (count > 0 && (count >= batchOps || bytes + command.length > batchBytes)) break
      bytes += command.length
      count += 1
    }
    this.bytes -= bytes
    this.length -= count
    assert(count < this.commands.length || this.bytes === 0, 'an empty queue has no bytes')
    this.batchSize.noteBatchSent()
    return this.commands.splice(0, count)
  }

  /** Removes and returns all commands. */
  takeAll(): readonly Queued[] {
    const { commands } = this
    this.commands = []
    this.length = 0
    this.bytes = 0
    return commands
  }
}
