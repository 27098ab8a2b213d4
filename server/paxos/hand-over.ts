// A leader that is about to stop, or is to be no member any more, lets another one take its place at once.

import type { Sender } from '../base/contract.ts'
import { type Ballot, compareBallots } from './ballot.ts'
import { stepDown } from './leadership.ts'
import type { PeerState } from './state.ts'

/**
 * Gives the leadership and its lease up to the others; `to`, or else the nearest id above, asks for it first. A message of
 * its own: a flag on its `prepare` would let a late one break the lease of a later leader.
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

export function onHandOver(
  state: PeerState,
  from: Sender,
  { ballot, to }: { readonly ballot: Ballot; readonly to?: number },
): void {
  const { leader, now, peers, self, settings } = state
  if (leader === null || compareBallots(leader, ballot) !== 0) return
  state.leader = null
  state.leaderHeardAt = Number.NEGATIVE_INFINITY
  state.promisedAt = Number.NEGATIVE_INFINITY
  state.leaseHeldUntil = now
  const { length } = peers
  const distance = (peers.indexOf(self.replica) - peers.indexOf(from.replica) + length) % length
  const headStart = to === undefined ? 0 : settings.electionMin
  const delay = headStart + (distance - 1) * settings.fetchDelay * 2
  state.electionAt = now + (to === self.replica ? 0 : delay)
}
