// The commands that wait on a leader for a slot, and when the next batch of them leaves. If it left as
// soon as it could, clients would part into groups that take turns for ever, each with slots of its own;
// and a slot costs its replicas as much as dozens of commands in it. So a batch waits for those who are
// about to ask: while clients of a slot under way are not answered yet, and after that for as long as
// each turn of the event loop brings more (paxos/batching.ts).

import { BatchSizeEstimate } from '../paxos/batching.ts'
import type { Settings } from '../paxos/settings.ts'

export type Queued = {
  readonly command: Uint8Array
  readonly waiter: number | null
  readonly at: number
}

export class CommandQueue {
  private commands: Queued[] = []
  private bytes = 0
  /** Of all that are under way, here and in slots. */
  private readonly batchSize = new BatchSizeEstimate()

  get length(): number {
    return this.commands.length
  }

  isFull({ queueOps, queueBytes }: Settings): boolean {
    return this.length >= queueOps || this.bytes >= queueBytes
  }

  push(queued: Queued): void {
    this.commands.push(queued)
    this.bytes += queued.command.length
  }

  /** `underWay`: commands in slots that are not decided. */
  isComplete(underWay: number, { batchWaitBytes }: Settings): boolean {
    const isNearlyAll = this.batchSize.isComplete(this.length, this.length + underWay)
    return isNearlyAll || this.bytes >= batchWaitBytes
  }

  /** At least one command, then as many as fit. */
  cut({ batchOps, batchBytes }: Settings): readonly Queued[] {
    let bytes = 0
    let count = 0
    for (const { command } of this.commands) {
      if (count > 0 && (count >= batchOps || bytes + command.length > batchBytes)) break
      bytes += command.length
      count += 1
    }
    this.bytes -= bytes
    this.batchSize.noteBatchSent()
    return this.commands.splice(0, count)
  }

  /** All of them, which are not to be proposed any more. */
  drop(): readonly Queued[] {
    const { commands } = this
    this.commands = []
    this.bytes = 0
    return commands
  }
}
