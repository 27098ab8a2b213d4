// Chooses the shardmaster that a group contacts, round-robin. The ids come from the members
// configuration, or else from the number of shardmasters that the process was started with.

import type { Address } from '../../base/contract.ts'
import { idsOf } from '../../shardmaster/config/config.ts'
import type { GroupState } from '../state.ts'

export class ShardmasterRotation {
  private readonly state: GroupState
  private readonly initialCount: number
  private replica = 0

  constructor(state: GroupState, initialCount: number) {
    this.state = state
    this.initialCount = initialCount
  }

  get current(): Address {
    return { gid: 0, replica: this.replica }
  }

  /** Moves on to the next shardmaster, and returns it. */
  next(): Address {
    const { membersConfig: config } = this.state
    const ids = (config === null ? null : idsOf(config, 0)) ?? [...Array(this.initialCount).keys()]
    this.replica = ids.find(id => id > this.replica) ?? ids[0] ?? 0
    return this.current
  }
}
