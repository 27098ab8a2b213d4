// Leadership transfer: a leader that is about to stop or be removed lets another replica take over
// without waiting for an election timeout.

import type { Sender } from '../base/contract.ts'
import { type Ballot, compareBallots } from './ballot.ts'
import { stepDown } from './leadership.ts'
import type { PeerState } from './state.ts'
import { electionTimeout } from './timeouts.ts'

/**
 * Gives up the leadership and its lease. Replica `to` campaigns first, by default the one with the
 * next higher id. The transfer has its own message because a flag on `prepare` would let a delayed
 * prepare break the lease of a later leader.
 */
export function handOver(state: PeerState, to?: number): void {
  const { leadership, others, effects } = state
  if (leadership === null || leadership.followers.size === 0) return
  stepDown(state, 'handedOver')
  effects.broadcast(others, {
    type: 'handOver',
    ballot: leadership.ballot,
    ...(to !== undefined && { to }),
  })
}

/**
 * Releases the leader's lease, and schedules this replica's campaign. Replicas start one after
 * another, so that they do not compete.
 */
export function onHandOver(
  state: PeerState,
  from: Sender,
  { ballot, to }: { readonly ballot: Ballot; readonly to?: number },
): void {
  const { leader, now, peers, self, settings } = state
  if (leader === null || compareBallots(leader, ballot) !== 0) return
  state.leader = null
  state.leaderContactAt = Number.NEGATIVE_INFINITY
  state.promisedAt = Number.NEGATIVE_INFINITY
  state.leaseHeldUntil = now
  const { length } = peers
  const distance = (peers.indexOf(self.replica) - peers.indexOf(from.replica) + length) % length
  const headStart = to === undefined ? 0 : 2 * electionTimeout(state)
  const delay = headStart + (distance - 1) * settings.fetchDelay * 2
  state.electionAt = now + (to === self.replica ? 0 : delay)
}
