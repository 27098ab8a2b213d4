// Decides which replica should lead. A replica that an operator is draining for maintenance
// transfers leadership whenever it wins an election. To spread leaders over the machines, each
// group also has a preferred replica, which requests leadership once it has been healthy for a
// while. Neither affects safety.

import type { ReplicaStatus } from '../base/status.ts'
import { canLead } from '../http/routes/leader-routes.ts'
import type { Config } from '../shardmaster/config/config.ts'
import { preferredLeaders } from '../shardmaster/config/preferred-leaders.ts'

export type PlacementOptions = {
  readonly status: () => ReplicaStatus
  /** Returns the addresses of all groups, to choose preferred replicas. Null disables that. */
  readonly groups: (() => Config['groups']) | null
  /** Transfers leadership from this replica to a follower. */
  readonly handOver: () => void
  /** Asks the leader to transfer leadership to this replica. */
  readonly claimFrom: (leader: number) => void
}

export const PLACEMENT_CHECK_MS = 2_000
/** How long a replica must be healthy before it requests leadership. */
const HEALTHY_MS = 30_000
/**
 * How long a former leader waits before it requests leadership again. It may be unhealthy, or an
 * operator may have moved leadership on purpose.
 */
const AFTER_LEADING_MS = 600_000

export class LeaderPlacement {
  private readonly options: PlacementOptions
  /** The replica avoids leading until then, unless an operator undoes it or the process restarts. */
  private drainEndsAt = 0
  /** The earliest time at which this replica may request leadership. */
  private claimAt: number
  /**
   * The pause between requests for leadership. It doubles each time, since each request may cost
   * the group an election.
   */
  private retryMs = HEALTHY_MS

  constructor(options: PlacementOptions, nowMs: number) {
    this.options = options
    this.claimAt = nowMs + HEALTHY_MS
  }

  /** Replaces any earlier drain. 0 ends it. */
  drain(forMs: number, nowMs: number): void {
    this.drainEndsAt = nowMs + forMs
    if (forMs > 0) this.transferIfLeading(this.options.status())
  }

  isDraining(nowMs: number): boolean {
    return nowMs < this.drainEndsAt
  }

  check(nowMs: number): void {
    const status = this.options.status()
    const { role, isReady, leader, gid, replica } = status
    if (this.isDraining(nowMs)) {
      this.claimAt = nowMs + HEALTHY_MS
      this.transferIfLeading(status)
    } else if (role === 'leader') {
      this.claimAt = nowMs + AFTER_LEADING_MS
      this.retryMs = HEALTHY_MS
    } else if (!isReady || leader === null) {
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
