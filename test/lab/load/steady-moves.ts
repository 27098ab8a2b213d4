// Shards that move between two groups all the time, as a load that stays the same: each move is ordered when the
// last one is over. Ordered by the clock, they pile up wherever they take longer, and all that is measured later is
// worse than what was measured before.

import type { NodeView } from '../../../ops/views/cluster-view.ts'
import { ShardglassError, type ShardmasterClient } from '../../../server/client/clerk.ts'
import { pause } from '../chaos/command.ts'
import { areSettled } from './settled.ts'

export type MovesOptions = {
  readonly masters: Pick<ShardmasterClient, 'query' | 'move'>
  readonly gids: readonly [number, number]
  /** Of a replica of this group that is ready; null: none is. */
  readonly viewOf: (gid: number) => Promise<NodeView | null>
  readonly lookMs: number
}

export class SteadyMoves {
  /** Moves that were ordered. */
  count = 0
  private readonly options: MovesOptions
  private readonly moving: Promise<void>
  private isOver = false

  constructor(options: MovesOptions) {
    this.options = options
    this.moving = this.keepMoving()
  }

  end(): Promise<void> {
    this.isOver = true
    return this.moving
  }

  private async keepMoving(): Promise<void> {
    while (!this.isOver) {
      try {
        await this.moveIfSettled()
      } catch (error) {
        if (!(error instanceof ShardglassError)) throw error
      }
      await pause(this.options.lookMs)
    }
  }

  /** From the group that has more, so that both keep their half. */
  private async moveIfSettled(): Promise<void> {
    const { masters, gids, viewOf } = this.options
    const { num, shards } = await masters.query()
    for (const gid of gids) {
      const view = await viewOf(gid)
      if (view === null || !areSettled([view], num)) return
    }
    const shardsOf = (gid: number) => [...shards.keys()].filter(shard => shards[shard] === gid)
    const [one, other] = gids
    const [from, to] = shardsOf(one).length >= shardsOf(other).length ? gids : [other, one]
    const own = shardsOf(from)
    await masters.move(own[this.count % own.length] ?? 0, to)
    this.count += 1
  }
}
