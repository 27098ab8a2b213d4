// How every replica learns which slots are decided (§2.3 of Paxos Made Simple). The leader
// announces a watermark: the slot up to which all are decided. Such a slot is decided here only if
// its entry was accepted under that leader's ballot, since a leader proposes one value per slot. An
// older entry may hold a different value, so the slot is then fetched (catch-up.ts).

import { assert } from '../base/assert.ts'
import type { Sender } from '../base/contract.ts'
import { type Ballot, compareBallots, ZERO_BALLOT } from './ballot.ts'
import { stepDown } from './leadership.ts'
import { decideNext } from './members.ts'
import type { Slot } from './message.ts'
import { onLearned } from './proposer.ts'
import { delayElection, loseElection, noteDecided, type PeerState } from './state.ts'
import { noteWait } from './timeouts.ts'
import { recordValue } from './version-marker.ts'

/** Notes that the sender of this message leads. Its ballot must not be below the promise. */
export function noteLeaderContact(
  state: PeerState,
  { ballot, decided }: { readonly ballot: Ballot; readonly decided: Slot },
): void {
  assert(compareBallots(ballot, state.promised) >= 0, 'no leader below the promise is followed')
  if (state.leadership !== null && compareBallots(ballot, state.leadership.ballot) > 0) {
    stepDown(state, 'ballot')
  }
  // A leader that has decided slots without this replica was not late: its messages were lost.
  const wasCutOff = decided > Math.max(state.log.highest, state.catchUp.knownDecided)
  if (state.leader === null || compareBallots(state.leader, ballot) !== 0) {
    state.leader = ballot
    state.effects.event({ type: 'leaderChanged', leader: ballot.replica, ballot })
  } else if (!wasCutOff) noteWait(state, state.leaderContactAt)
  assert(state.leadership === null, 'a replica that follows does not lead')
  state.leaderContactAt = state.now
  state.promisedAt = Number.NEGATIVE_INFINITY
  state.leaseHeldUntil = state.now + state.settings.leaseHold
  state.highestRound = Math.max(state.highestRound, ballot.round)
  loseElection(state, 'leader')
  delayElection(state)
}

/** Handles a leader's announcement that all slots up to `decided` are decided. */
export function learnWatermark(
  state: PeerState,
  from: Sender,
  ballot: Ballot,
  decided: Slot,
): void {
  const { log } = state
  while (log.decided < decided) {
    const existing = log.get(log.decided + 1)
    if (existing === undefined || compareBallots(existing.ballot, ballot) !== 0) break
    decideNext(state)
  }
  noteDecided(state, from.replica, decided)
}

/** Decides the next slot with a value that is known to be decided. */
export function learnValue(state: PeerState, slot: Slot, value: Uint8Array): void {
  const { log } = state
  assert(slot === log.decided + 1, 'values are learned in order')
  const existing = log.get(slot)
  if (existing === undefined || Buffer.compare(existing.value, value) !== 0) {
    log.put(slot, { ballot: ZERO_BALLOT, value })
    recordValue(state, { type: 'learn', slot, value })
  }
  decideNext(state)
  onLearned(state, slot, value)
}
