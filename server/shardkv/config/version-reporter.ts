// A group's leader tells the shardmasters which rules its members know, and takes up what the cluster
// goes by (shardmaster/upgrade.ts).

import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { ShardmasterRotation } from './shardmaster-rotation.ts'

export class VersionReporter {
  private readonly state: GroupState
  private readonly shardmasters: ShardmasterRotation
  private reportAt = 0
  private responsive: Address | null = null

  constructor(state: GroupState, shardmasters: number) {
    this.state = state
    this.shardmasters = new ShardmasterRotation(state, shardmasters)
  }

  /** At once: what is new may be new rules. `responsive`: a shardmaster that is known to be up. */
  reportSoon(responsive: Address | null = null): void {
    this.responsive = responsive
    this.reportAt = 0
  }

  /**
   * On a leader; returns when it is to be called again, µs. Thousands of groups together do not ask more
   * often than they are answered.
   */
  tick({ now, rules, self, send }: MachineContext<ShardkvReply>): number {
    if (now.micros < this.reportAt) return this.reportAt
    const groups = Object.keys(this.state.config?.groups ?? {}).length
    this.reportAt = now.micros + (this.state.settings.versionReportMs + groups) * 1000
    const report = { gid: self.gid, rules: rules.current.number, members: rules.members() }
    send([this.responsive ?? this.shardmasters.next()], { type: 'groupRules', ...report })
    this.responsive = null
    return this.reportAt
  }
}
