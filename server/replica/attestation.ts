// Builds a leader's attestation for the audit: the shards that its state machine owns, with the
// ballot and the time at which a quorum last confirmed its leadership.

import type { Attestation, Ownership } from '../base/ownership.ts'
import { formatBallot } from '../paxos/ballot.ts'
import type { PeerState } from '../paxos/state.ts'

/**
 * Builds the attestation. Returns null unless the replica leads and has applied the slots of
 * earlier leaders.
 */
export function attest(peer: PeerState, owned: () => Ownership | null): Attestation | null {
  const { leadership, applied: slot, now } = peer
  if (leadership === null || slot < leadership.barrier) return null
  const ownership = owned()
  if (ownership === null) return null
  const acknowledged = [...leadership.followers.values()].map(({ ackedSentAt }) => ackedSentAt)
  const times = [now, ...acknowledged].sort((a, b) => b - a)
  const confirmedAt = times[times.length >> 1] ?? Number.NEGATIVE_INFINITY
  return { ...ownership, ballot: formatBallot(leadership.ballot), slot, confirmedAt }
}
