// Decides which replica should lead. A draining replica transfers leadership whenever it wins an
// election, and a group's preferred replica requests it once it has been healthy for a while.
// Neither affects safety.

import type { ReplicaStatus } from '../base/contract.ts'
import { canLead, TRANSFER_VERSION } from '../http/routes/leader-routes.ts'
import type { Config } from '../shardmaster/config.ts'
import { preferredLeaders } from '../shardmaster/preferred-leaders.ts'

export type PlacementOptions = {
  readonly status: () => ReplicaStatus
  /** Null: leaders are not spread. */
  readonly groups: (() => Config['groups']) | null
  readonly handOver: () => void
  /** Asks the leader to transfer leadership to this replica. */
  readonly claimFrom: (leader: number) => void
}

export const PLACEMENT_CHECK_MS = 2_000
const HEALTHY_MS = 30_000
/** A replica that lost leadership may be unhealthy, or an operator may have moved the leader. */
const AFTER_LEADING_MS = 600_000

export class LeaderPlacement {
  /** Lasts until an operator undoes it or the process restarts. */
  isDraining = false
  private readonly options: PlacementOptions
  private claimAt: number
  /** Doubles with each claim that fails, since each may cost the group an election. */
  private retryMs = HEALTHY_MS

  constructor(options: PlacementOptions, nowMs: number) {
    this.options = options
    this.claimAt = nowMs + HEALTHY_MS
  }

  setDraining(isDraining: boolean): void {
    this.isDraining = isDraining
    if (isDraining) this.transferIfLeading(this.options.status())
  }

  check(nowMs: number): void {
    const status = this.options.status()
    const { role, isReady, leader, gid, replica, rules } = status
    if (this.isDraining) {
      this.claimAt = nowMs + HEALTHY_MS
      this.transferIfLeading(status)
    } else if (role === 'leader') {
      this.claimAt = nowMs + AFTER_LEADING_MS
      this.retryMs = HEALTHY_MS
    } else if (!isReady || leader === null || rules.current < TRANSFER_VERSION) {
      this.claimAt = Math.max(this.claimAt, nowMs + HEALTHY_MS)
    } else if (nowMs >= this.claimAt) {
      const isPreferred = preferredLeaders(this.options.groups?.() ?? {}).get(gid) === replica
      if (isPreferred) this.options.claimFrom(leader)
      this.claimAt = nowMs + this.retryMs
      if (isPreferred) this.retryMs = Math.min(2 * this.retryMs, AFTER_LEADING_MS)
    }
  }

  private transferIfLeading({ role, members }: ReplicaStatus): void {
    if (role === 'leader' && members.some(canLead)) this.options.handOver()
  }
}
