// What earlier calls have shown about each group: its probable leader, and whether it responds.
// The hints only affect the order of attempts, so a wrong one costs time and nothing else.

import type { RetryDecision } from './retry-decision.ts'

export class GroupHints {
  /** gid → the replica that last replied without redirecting to another leader. */
  private readonly leaders = new Map<number, number>()
  /** gid → consecutive calls that got no reply, or found the shard without an owner. */
  private readonly misses = new Map<number, number>()

  leaderOf(gid: number): number | undefined {
    return this.leaders.get(gid)
  }

  setLeader(gid: number, replica: number): void {
    this.leaders.set(gid, replica)
  }

  /** Whether the group has missed as many calls in a row as it has replicas. */
  isUnresponsive(gid: number, replicaCount: number): boolean {
    return (this.misses.get(gid) ?? 0) >= replicaCount
  }

  onUnreachable(gid: number, replica: number): void {
    if (this.leaders.get(gid) === replica) this.leaders.delete(gid)
    this.countMiss(gid)
  }

  onReply(gid: number, decision: RetryDecision): void {
    if (decision.type === 'nowhere') this.countMiss(gid)
    else this.misses.delete(gid)
  }

  private countMiss(gid: number): void {
    this.misses.set(gid, (this.misses.get(gid) ?? 0) + 1)
  }
}
