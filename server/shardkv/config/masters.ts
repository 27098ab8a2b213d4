// Which shardmaster a group asks next: those that there are by its configuration, or else as many as it was
// started with.

import type { Address } from '../../base/contract.ts'
import { idsOf } from '../../shardmaster/config.ts'
import type { GroupState } from '../state.ts'

export class Masters {
  private readonly state: GroupState
  private readonly started: number
  private replica = 0

  constructor(state: GroupState, started: number) {
    this.state = state
    this.started = started
  }

  get present(): Address {
    return { gid: 0, replica: this.replica }
  }

  /** The one after it. */
  next(): Address {
    const { config } = this.state
    const ids = (config === null ? null : idsOf(config, 0)) ?? [...Array(this.started).keys()]
    this.replica = ids.find(id => id > this.replica) ?? ids[0] ?? 0
    return this.present
  }
}
