// A forwarded read brings its own confirmation. The voter that forwards it adds a voucher: the
// ballot that it has promised, read after the request arrived. That says as much as its reply to a
// round of confirmation would (reads.ts). So if the voter and the leader are a quorum, no higher
// ballot had decided anything when the read began, and the leader needs no round.
//
// A voucher holds for its own request only, since any other read may have begun later.

import type { Voucher } from '../base/contract.ts'
import { compareBallots } from './ballot.ts'
import type { Leadership } from './leadership.ts'
import { pendingChangeSlot } from './members.ts'
import { isChanging } from './promotion.ts'
import { isMember, type PeerState, quorumOf } from './state.ts'

/** The voter and the leader. */
const VOTES = 2

/** This replica's voucher as of now; null if no leader could use it. */
export function issueVoucher(state: PeerState): Voucher | null {
  const { role, self, promised } = state
  if (role !== 'follower' || promised.round === 0 || quorumOf(state) > VOTES) return null
  return { voter: self, promised }
}

/** Whether the voucher replaces a round of confirmation for its read. */
export function confirmsLeader(
  state: PeerState,
  leadership: Leadership,
  { voter, promised }: Voucher,
): boolean {
  if (compareBallots(promised, leadership.ballot) !== 0) return false
  if (voter.replica === state.self.replica || !isMember(state, voter)) return false
  return quorumOf(state) <= VOTES && isMembershipSettled(state, leadership)
}

function isMembershipSettled(state: PeerState, leadership: Leadership): boolean {
  if (leadership.membership !== state.membership) return false
  return pendingChangeSlot(state) === Number.POSITIVE_INFINITY && !isChanging(leadership)
}
