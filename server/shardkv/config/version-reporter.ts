// Reports to the shardmasters which cluster versions a group's members support. Runs on the group's
// leader. The response names the version that the group must adopt (shardmaster/upgrade.ts).

import { nextMultiple } from '../../base/cadence.ts'
import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { ShardmasterRotation } from './shardmaster-rotation.ts'

export class VersionReporter {
  private readonly state: GroupState
  private readonly shardmasters: ShardmasterRotation
  private reportAt = 0
  /** The version in the last report. A change is reported at once. */
  private reported = -1
  private responsive: Address | null = null

  constructor(state: GroupState, shardmasters: number) {
    this.state = state
    this.shardmasters = new ShardmasterRotation(state, shardmasters)
  }

  /**
   * Schedules a report for the next tick, since the version may have changed. The report goes to
   * `responsive`, a shardmaster that is known to be up, if one is given.
   */
  reportSoon(responsive: Address | null = null): void {
    this.responsive = responsive
    this.reportAt = 0
  }

  /**
   * Sends a report if one is due, and returns the time of the next, in µs. The interval grows by 1
   * ms per group, so that thousands of groups do not overload the shardmasters.
   */
  tick({ now, rules, self, send }: MachineContext<ShardkvReply>): number {
    if (now.micros < this.reportAt && rules.current.number === this.reported) return this.reportAt
    this.reported = rules.current.number
    const groups = Object.keys(this.state.config?.groups ?? {}).length
    this.reportAt = nextMultiple(now.micros, (this.state.settings.versionReportMs + groups) * 1000)
    const report = {
      gid: self.gid,
      rules: this.reported,
      members: rules.members(),
      ...(this.state.config === null && { isNew: true }),
    }
    send([this.responsive ?? this.shardmasters.next()], { type: 'groupRules', ...report })
    this.responsive = null
    return this.reportAt
  }
}
