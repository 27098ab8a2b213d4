// Starts the replicas of added groups one at a time. Many at once would flood the machines with
// elections, TLS handshakes and handoffs, until the groups that serve lose their leaders too.
//
// All machines go by the group id, so the replicas of the lowest waiting group start together.

import type { PlannedReplica } from '../../../server/shardmaster/fleet/agent-plan.ts'

/** A group that has not joined by then, as when one of its machines is down, lets the next begin. */
const TURN_MS = 20_000

export class AddedGroups {
  private turn: { readonly gid: number; readonly since: number } | null = null

  /** Leaves out the replicas that must wait. `now` is in ms of a monotonic clock. */
  admit(planned: readonly PlannedReplica[], now: number): readonly PlannedReplica[] {
    const founders = planned.filter(one => one.gid > 0 && one.since > 0 && !one.isLearner)
    const waiting = founders.filter(({ isNew }) => isNew)
    const { turn } = this
    if (
      turn === null ||
      now - turn.since >= TURN_MS ||
      !founders.some(one => one.gid === turn.gid)
    ) {
      const gid = Math.min(...waiting.map(one => one.gid))
      this.turn = waiting.length === 0 ? null : { gid, since: now }
    }
    return planned.filter(one => !waiting.includes(one) || one.gid === this.turn?.gid)
  }
}
