// Moves that take long, as those of large shards do. The network drops messages of handoffs, and the operator moves the
// same shards again, so that groups cannot adopt the later configurations.

import type { Message } from '../../../server/base/contract.ts'
import { gidsOf } from '../../../server/shardmaster/changes/change.ts'
import { Random } from '../../support/random.ts'
import type { Site } from './site.ts'
import type { Terminal } from './terminal.ts'

const isChunk = ({ type }: Message): boolean => type === 'receiveShard' || type === 'copyPart'

/** Whether a message is dropped, by the way in which moves are held up. */
const DELAYS = {
  'moves are slow': (message, random) => isChunk(message) && random.chance(0.9),
  'moves stall at their start': isChunk,
  'moves stall at their last chunk': message => isChunk(message) && Boolean(message.total),
  'moves are not acknowledged': ({ type, result }) =>
    type === 'receiveShardReply' && result.type === 'installed',
} satisfies Record<string, (message: Message, random: Random) => boolean>

export class SlowMoves {
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly random: Random

  constructor(site: Site, terminal: Terminal) {
    this.site = site
    this.terminal = terminal
    this.random = new Random(site.options.seed, 'slow moves')
  }

  hold(kind: keyof typeof DELAYS = this.random.pick(Object.keys(DELAYS))): void {
    this.site.note('incident', kind)
    this.site.isDropped = message => DELAYS[kind](message, this.random)
  }

  release(): void {
    this.site.isDropped = null
  }

  /** Moves a shard twice. The second move waits for the first, and later configurations for both. */
  async moveTwice(shard = this.random.between(0, this.site.options.shardCount - 1)): Promise<void> {
    for (let left = 2; left > 0; left--) {
      const { groups, shards } = this.site.config!
      const others = gidsOf(groups).filter(gid => gid !== shards[shard])
      if (others.length === 0) return
      await this.terminal.change({ op: 'move', shard, gid: this.random.pick(others) })
    }
  }
}
