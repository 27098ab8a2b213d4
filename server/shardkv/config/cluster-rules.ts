// A group's leader tells the shardmasters which rules its members know, and takes up what the cluster
// goes by (shardmaster/upgrade.ts).

import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { Masters } from './masters.ts'

export class ClusterRules {
  private readonly state: GroupState
  private readonly masters: Masters
  private askAt = 0
  private responsive: Address | null = null

  constructor(state: GroupState, shardmasters: number) {
    this.state = state
    this.masters = new Masters(state, shardmasters)
  }

  /** At once: what is new may be new rules. `responsive`: a shardmaster that is known to be up. */
  askSoon(responsive: Address | null = null): void {
    this.responsive = responsive
    this.askAt = 0
  }

  /**
   * On a leader; returns when it is to be called again, µs. Thousands of groups together do not ask more
   * often than they are answered.
   */
  tick({ now, rules, self, send }: MachineContext<ShardkvReply>): number {
    if (now.micros < this.askAt) return this.askAt
    const groups = Object.keys(this.state.config?.groups ?? {}).length
    this.askAt = now.micros + (this.state.settings.rulesAskMs + groups) * 1000
    const told = { gid: self.gid, rules: rules.current.number, members: rules.members() }
    send([this.responsive ?? this.masters.next()], { type: 'groupRules', ...told })
    this.responsive = null
    return this.askAt
  }
}
