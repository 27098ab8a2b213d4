// The Paxos acceptor (§2.2 of Paxos Made Simple): promises not to accept lower ballots, and accepts
// values. A promise or an acceptance is sent only after its record is durable, because a restarted
// acceptor must still honour it. Accepting also raises the promise; otherwise an accept of an older
// ballot could overwrite the value.

import { assert } from '../base/assert.ts'
import type { Sender } from '../base/contract.ts'
import { type Ballot, compareBallots } from './ballot.ts'
import { stepDown } from './leadership.ts'
import { learnWatermark, noteLeaderContact } from './learner.ts'
import type { PaxosMessage, Slot } from './message.ts'
import { awaitCandidate, loseElection, type PeerState, reject, sendWhenDurable } from './state.ts'
import { recordValue } from './version-marker.ts'

type Prepare = Extract<PaxosMessage, { type: 'prepare' }>
type Accept = Extract<PaxosMessage, { type: 'accept' }>

/**
 * Handles a prepare (phase 1b). A repeated ballot is promised again, since the first reply may have
 * been lost.
 */
export function onPrepare(state: PeerState, from: Sender, message: Prepare): void {
  const { log } = state
  assert(state.role !== 'stranger' && state.role !== 'forming', 'only a voter promises')
  const request = { phase: 'prepare', ballot: message.ballot, slot: 0 } as const
  if (compareBallots(message.ballot, state.promised) < 0) {
    return reject(state, from, { ...request, reason: 'ballot' })
  }
  const isOwnLeader = state.leader?.replica === from.replica
  if (state.now < state.leaseHeldUntil && !isOwnLeader) {
    return reject(state, from, { ...request, reason: 'lease' })
  }
  const isTrimmed = message.from < log.first
  if (isTrimmed || log.decided - message.from >= state.settings.candidateLag) {
    return reject(state, from, { ...request, reason: 'behind' })
  }
  raisePromise(state, message.ballot)
  awaitCandidate(state)
  assert(state.leadership === null, 'a promise to another replica ends a leadership')
  const promise: PaxosMessage = {
    type: 'promise',
    ballot: message.ballot,
    from: message.from,
    accepted: log.acceptedFrom(message.from),
    decided: log.decided,
  }
  sendWhenDurable(state, from.replica, { type: 'message', message: promise })
}

/** Records a higher promise, and ends any leadership or candidacy that the promise supersedes. */
export function raisePromise(state: PeerState, ballot: Ballot): void {
  const order = compareBallots(ballot, state.promised)
  assert(order >= 0, 'a promise never falls')
  if (order === 0) return
  setPromised(state, ballot)
  state.effects.record({ type: 'promise', ballot })
}

function setPromised(state: PeerState, ballot: Ballot): void {
  state.promised = ballot
  state.highestRound = Math.max(state.highestRound, ballot.round)
  if (state.leadership !== null && compareBallots(ballot, state.leadership.ballot) > 0) {
    stepDown(state, 'ballot')
  }
  // Even a pre-vote for a higher ballot ends: it would depose the candidate that has this promise.
  if (state.candidate !== null && compareBallots(ballot, state.candidate.ballot) !== 0) {
    loseElection(state, 'ballot')
  }
}

/** Handles an accept (phase 2b). */
export function onAccept(state: PeerState, from: Sender, message: Accept): void {
  const { log } = state
  const { ballot, slot, value } = message
  if (compareBallots(ballot, state.promised) < 0 || conflictsWithDecided(state, message)) {
    return reject(state, from, { phase: 'accept', ballot, slot, reason: 'ballot' })
  }
  noteLeaderContact(state, message)
  if (isTooFarAhead(state, slot)) return learnWatermark(state, from, ballot, message.decided)
  if (slot <= log.decided) acceptDecided(state, message)
  else acceptUndecided(state, ballot, slot, value)
  learnWatermark(state, from, ballot, message.decided)
  if (state.role === 'stranger') return
  assert(compareBallots(state.promised, ballot) === 0, 'an acceptance implies the promise', slot)
  assert(
    slot <= log.decided || log.get(slot) !== undefined,
    'only a stored value is acknowledged',
    slot,
  )
  sendWhenDurable(state, from.replica, {
    type: 'accepted',
    ballot,
    slot,
    confirm: message.confirm,
    sentAt: message.sentAt,
    receivedAt: state.now,
  })
}

/**
 * Whether the slot is too far beyond the decided ones to be accepted. Entries after a gap stay in
 * memory until the gap closes, which can take hours if a snapshot is needed. So do entries that
 * wait to be applied.
 */
function isTooFarAhead({ log, catchUp, settings, applyLag, io }: PeerState, slot: Slot): boolean {
  if (applyLag?.isFull && slot > log.highest) return true
  if (slot > log.decided + settings.retainedSlots) return true
  if ((catchUp.snapshot ?? catchUp.copy) !== null) return log.bytes >= settings.snapshotLogBytes
  // The write-ahead log is trimmed in order, so this record would keep all that is fetched for the
  // gap before it, and a restart would load that.
  const gapSlotsMax = settings.pipelineSlots + settings.snapshotLogBytes / settings.batchBytes
  return io !== null && slot > log.highest + gapSlotsMax
}

/**
 * Whether the accept proposes another value for a slot that is already decided here. Its sender is
 * a deposed leader: the slot was decided under a higher ballot, which this replica never promised.
 * A conflict in a trimmed slot goes unnoticed, but is harmless: a quorum promised the higher
 * ballot, so the remaining acceptors are too few to decide under a lower one.
 */
function conflictsWithDecided(state: PeerState, { slot, ballot, value }: Accept): boolean {
  if (slot > state.log.decided) return false
  const existing = state.log.get(slot)
  if (existing === undefined || Buffer.compare(existing.value, value) === 0) return false
  assert(compareBallots(existing.ballot, ballot) !== 0, 'a slot is decided once', slot)
  return true
}

/**
 * Accepts a slot that is already decided here with the same value. Only the promise is recorded,
 * because the value is durable on a quorum.
 */
function acceptDecided(state: PeerState, message: Accept): void {
  raisePromise(state, message.ballot)
}

function acceptUndecided(state: PeerState, ballot: Ballot, slot: number, value: Uint8Array): void {
  const { log } = state
  const existing = log.get(slot)
  if (existing !== undefined && compareBallots(existing.ballot, ballot) === 0) {
    assert(Buffer.compare(existing.value, value) === 0, 'one value per slot and ballot', slot)
    return
  }
  if (compareBallots(ballot, state.promised) > 0) setPromised(state, ballot)
  assert(slot > log.decided, 'a decided value is never replaced', slot)
  const isNewer = existing === undefined || compareBallots(existing.ballot, ballot) < 0
  assert(isNewer, 'only a higher ballot replaces an accepted value', slot)
  log.put(slot, { ballot, value })
  recordValue(state, { type: 'accept', slot, ballot, value, decided: log.decided })
}
