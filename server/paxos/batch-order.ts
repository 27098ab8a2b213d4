// Keeps a deposed leader's commands from being applied after its successor's.
//
// A leader may be the only replica that accepted its last proposals. Its successor then never
// learns of them, and uses those slots in its own time. A third leader inherits the proposals in
// the slots that the second has not reached, and Paxos decides them. But their commands carry what
// their proposer saw, such as its clock, which may be far ahead of the group's.
//
// So from cluster version 6 on, a batch carries its proposer's ballot, and is skipped if a batch of
// a higher ballot was applied before it. Zab calls this primary order. No acknowledged batch is
// skipped: a batch that a quorum accepted under its own ballot lies before every later leader's
// barrier. The barrier is an empty batch, so the order holds from a leader's first read on.

import { assert } from '../base/assert.ts'
import { ByteReader, type ByteString, ByteWriter } from '../base/bytes.ts'
import type { StoreTransaction } from '../base/store.ts'
import { type Ballot, compareBallots, readBallot, writeBallot, ZERO_BALLOT } from './ballot.ts'
import { openBatch } from './batch.ts'
import type { PeerState } from './state.ts'

/** The store key of the highest ballot of an applied batch. Absent below cluster version 6. */
const BALLOT_KEY: ByteString = '!ballot'

/** Reads the applied ballot from the store, at startup and after a snapshot. */
export function loadAppliedBallot(state: PeerState): void {
  const stored = state.store.get(BALLOT_KEY)
  setAppliedBallot(state, stored === undefined ? ZERO_BALLOT : readBallot(new ByteReader(stored)))
}

/**
 * Whether the next batch is to be applied; if so, its ballot becomes the applied one. The result
 * depends on the log alone. A batch without a ballot ranks below every batch that has one.
 */
export function admitBatch(
  state: PeerState,
  ballot: Ballot | null,
  transaction: StoreTransaction,
): boolean {
  const order = compareBallots(ballot ?? ZERO_BALLOT, state.appliedBallot)
  if (order <= 0) return order === 0
  assert(ballot !== null, 'only a batch with a ballot raises the applied one')
  transaction.put(BALLOT_KEY, writeBallot(new ByteWriter(), ballot).done())
  setAppliedBallot(state, ballot)
  return true
}

/**
 * A replica learns decided values without promising their ballots. As the survivor of a forced
 * recovery it has no peer to tell it of them, and would lead under a ballot that is skipped.
 */
function setAppliedBallot(state: PeerState, ballot: Ballot): void {
  state.appliedBallot = ballot
  state.highestRound = Math.max(state.highestRound, ballot.round)
}

/** Whether this replica leads under a ballot whose batches would be skipped. */
export function isLeaderSuperseded({ leadership, appliedBallot }: PeerState): boolean {
  return leadership !== null && compareBallots(leadership.ballot, appliedBallot) < 0
}

/**
 * A ballot above that of every decided batch, for a batch that a forced recovery appends. Null if
 * none has a ballot.
 */
export function ballotAfterDecided({
  appliedBallot,
  applied,
  log,
  self,
}: PeerState): Ballot | null {
  let { round } = appliedBallot
  for (let slot = applied + 1; slot <= log.decided; slot++) {
    const entry = log.get(slot)
    assert(entry !== undefined, 'a decided slot is held until its ballot is known', slot)
    round = Math.max(round, openBatch(entry.value).ballot?.round ?? 0)
  }
  return round === 0 ? null : { round: round + 1, ...self }
}
