// The chunks of live copies that have overtaken an earlier one, on the destination's leader. To
// hold a chunk here is the same as a delay in the network, and to drop it the same as a loss.

import type { Sender } from '../../base/contract.ts'
import { COPY_WINDOW_CHUNKS } from '../../base/limits.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvMessage } from '../wire/message.ts'
import { isPast, isSamePosition } from './copy-window.ts'

type Chunk = Extract<ShardkvMessage, { type: 'copyPart' }>
type Early = { readonly from: Sender; readonly chunk: Chunk }

export class EarlyChunks {
  /** At most one window for all shards together, oldest first. */
  private held: Early[] = []

  clear(): void {
    this.held = []
  }

  add(from: Sender, chunk: Chunk): void {
    if (this.held.push({ from, chunk }) > COPY_WINDOW_CHUNKS) this.held.shift()
  }

  /** Removes and returns the chunk that continues this one; null if there is none. */
  takeAfter({ shard, copy, next }: Chunk): Early | null {
    const index = this.held.findIndex(
      ({ chunk }) => chunk.shard === shard && chunk.copy === copy && isSamePosition(chunk.at, next),
    )
    return index < 0 ? null : (this.held.splice(index, 1)[0] ?? null)
  }

  /** Drops the chunks whose turn cannot come any more. */
  prune(group: GroupState): void {
    if (this.held.length === 0) return
    this.held = this.held.filter(({ chunk }) => {
      const state = group.shard(chunk.shard)
      return state.phase === 'awaited' && !isPast(state, chunk.at)
    })
  }
}
