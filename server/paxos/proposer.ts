// The leader's side of phase 2 (§2.2): one ballot, a window of slots, one value per slot and ballot.
// A slot is decided when a quorum of members accepted it under this ballot, this replica among them
// only once its own record is durable.

import { assert } from '../base/assert.ts'
import type { Sender } from '../base/contract.ts'
import { type Ballot, compareBallots } from './ballot.ts'
import type { AcceptorTiming, Resend } from './event.ts'
import {
  type Follower,
  type Leadership,
  noteAnswer,
  type Proposal,
  stepDown,
  tellDecided,
} from './leadership.ts'
import { recordValue } from './mark.ts'
import { decideNext, isWithinMembers } from './members.ts'
import type { PaxosMessage, Slot } from './message.ts'
import { delayResend, noteAnswerTime, unknownAnswerTime } from './resend.ts'
import { SlotMap } from './slot-map.ts'
import { isMember, type PeerState, quorumOf } from './state.ts'
import { newSpread, spreadAccept } from './thrifty.ts'

type Accepted = Extract<PaxosMessage, { type: 'accepted' }>

/** Nearly all proposals share it. */
const NO_RESENDS: readonly Resend[] = []

export function beginLeadership(state: PeerState, ballot: Ballot): Leadership {
  const followers = new Map<number, Follower>()
  for (const { replica } of state.formation?.members ?? []) {
    if (replica === state.self.replica) continue
    followers.set(replica, {
      heardAt: state.now,
      calledAt: state.now,
      ackedSentAt: Number.NEGATIVE_INFINITY,
      confirmed: 0,
      applied: 0,
      decided: 0,
    })
  }
  state.role = 'leader'
  state.leader = ballot
  state.lateAt = Math.min(state.lateAt, state.now)
  const leadership: Leadership = {
    ballot,
    inFlight: new SlotMap(),
    inFlightBytes: 0,
    nextSlot: state.log.decided + 1,
    barrier: Number.POSITIVE_INFINITY,
    since: state.now,
    formation: state.formation,
    inherited: new Map(),
    learners: new Map(),
    rollCallAt: Number.NEGATIVE_INFINITY,
    followers,
    ownVotes: [],
    ownBytes: 0,
    lastBroadcastAt: state.now,
    proposedAt: state.now,
    toldDecided: 0,
    decidedSince: state.now,
    confirm: 0,
    answerTime: unknownAnswerTime(),
    resendAt: 0,
    spread: newSpread(state),
  }
  state.leadership = leadership
  state.effects.event({ type: 'leaderChanged', leader: state.self.replica, ballot })
  return leadership
}

/** Phase 2a: records the value and sends it to all, both at once; neither waits for the other. */
export function proposeAt(state: PeerState, slot: Slot, proposal: Proposal): void {
  const { leadership, log } = state
  assert(leadership !== null, 'only a leader proposes')
  assert(!leadership.inFlight.has(slot), 'one value per slot and ballot', slot)
  const { ballot } = leadership
  leadership.nextSlot = slot + 1
  leadership.inFlightBytes += proposal.value.length
  if (leadership.inFlight.size === 0) delayResend(state, leadership)
  leadership.inFlight.set(slot, {
    value: proposal.value,
    origin: proposal.origin,
    waiters: proposal.waiters,
    queuedAt: proposal.queuedAt,
    proposedAt: state.now,
    sentAt: state.now,
    votes: [],
    timings: [],
    resends: NO_RESENDS,
    decidedAt: 0,
  })
  log.put(slot, { ballot, value: proposal.value })
  const record = recordValue(state, {
    type: 'accept',
    slot,
    ballot,
    value: proposal.value,
    decided: log.decided,
  })
  const bytes = proposal.value.length
  leadership.ownVotes.push({
    record,
    slot,
    bytes,
    at: state.now,
    othersAt: Number.POSITIVE_INFINITY,
  })
  leadership.ownBytes += bytes
  spreadAccept(state, leadership, slot, proposal.value)
  leadership.lastBroadcastAt = state.now
  leadership.proposedAt = state.now
  leadership.toldDecided = log.decided
}

/**
 * What earlier leaders may have decided, noops between, and behind it one of its own. As far as the members are
 * known: the rest follows as slots are decided.
 */
export function proposeInherited(state: PeerState, leadership: Leadership): void {
  const { inherited, barrier } = leadership
  while (leadership.nextSlot <= barrier && isWithinMembers(state, leadership.nextSlot)) {
    const value = inherited.get(leadership.nextSlot)?.value
    inherited.delete(leadership.nextSlot)
    const origin = value === undefined ? 'noop' : 'inherited'
    proposeAt(state, leadership.nextSlot, { ...NOOP, value: value ?? NOOP.value, origin })
  }
}

/** Nothing of its own, for a slot that must be decided. */
export const NOOP: Proposal = {
  value: new Uint8Array(0),
  origin: 'noop',
  waiters: [],
  queuedAt: 0,
}

/** Whether its own vote would decide a slot: without the followers' it only adds to theirs. */
export function isOwnVoteAwaited(state: PeerState, leadership: Leadership): boolean {
  const quorum = quorumOf(state)
  for (const { slot } of leadership.ownVotes) {
    const votes = leadership.inFlight.get(slot)?.votes.length ?? 0
    if (votes + 1 >= quorum) return true
  }
  return false
}

/** The leader's own votes, for all its records that are durable by now. */
export function onOwnRecordsDurable(state: PeerState): void {
  const { leadership } = state
  if (leadership === null) return
  let done = 0
  for (const own of leadership.ownVotes) {
    if (own.record > state.durable) break
    done += 1
    leadership.ownBytes -= own.bytes
    // Told later than it was so, where nothing followed from it.
    const durableMicros = Math.max(0, state.durableAt - own.at)
    vote(state, leadership, own.slot, {
      replica: state.self.replica,
      askedAt: own.at,
      at: own.at + durableMicros,
      durableMicros,
      answeredMicros: durableMicros,
    })
  }
  leadership.ownVotes.splice(0, done)
}

export function onAccepted(state: PeerState, from: Sender, message: Accepted): void {
  const { leadership } = state
  if (leadership === null || compareBallots(message.ballot, leadership.ballot) !== 0) return
  const follower = leadership.followers.get(from.replica)
  if (follower === undefined || !isMember(state, from)) return
  noteAnswer(state, follower, message)
  noteAnswerTime(leadership.answerTime, state.now - message.sentAt)
  noteQuicker(leadership, message.slot, state.now)
  vote(state, leadership, message.slot, {
    replica: from.replica,
    askedAt: message.sentAt,
    at: state.now,
    durableMicros: message.durableMicros,
    answeredMicros: message.answeredMicros,
  })
}

/** A follower has written a slot that the leader's own disk may still lack. Slots are proposed one after the other. */
function noteQuicker({ ownVotes }: Leadership, slot: Slot, now: number): void {
  const first = ownVotes[0]
  const own = first === undefined || slot < first.slot ? undefined : ownVotes[slot - first.slot]
  if (own !== undefined) own.othersAt = Math.min(own.othersAt, now)
}

/** A set of members, so that a doubled answer counts once. */
function vote(state: PeerState, leadership: Leadership, slot: Slot, timing: AcceptorTiming): void {
  const inFlight = leadership.inFlight.get(slot)
  if (inFlight === undefined) {
    const { ballot } = leadership
    return state.effects.event({ type: 'acceptedLate', slot, ballot, timing })
  }
  if (inFlight.votes.includes(timing.replica)) return
  inFlight.votes.push(timing.replica)
  inFlight.timings.push(timing)
  if (inFlight.decidedAt !== 0 || inFlight.votes.length < quorumOf(state)) return
  inFlight.decidedAt = state.now
  decideInOrder(state, leadership)
}

/** A later slot may be decided first: the watermark stops before the first that is not. */
function decideInOrder(state: PeerState, leadership: Leadership): void {
  const { log } = state
  for (;;) {
    const slot = log.decided + 1
    const inFlight = leadership.inFlight.get(slot)
    if (inFlight === undefined || inFlight.decidedAt === 0) return
    if (leadership.toldDecided === log.decided) leadership.decidedSince = state.now
    decideNext(state)
    leadership.inFlight.delete(slot)
    leadership.inFlightBytes -= inFlight.value.length
    if (inFlight.waiters.length > 0) state.decidedWaiters.set(slot, inFlight.waiters)
    tellDecided(state, leadership.ballot, slot, inFlight)
  }
}

/**
 * The leader was told by another replica that the slot is decided. Its own proposal there is done
 * with; a value that it did not propose was decided under a higher ballot: it leads no more.
 */
export function onLearned(state: PeerState, slot: Slot, value: Uint8Array): void {
  const { leadership } = state
  if (leadership === null) return
  const inFlight = leadership.inFlight.get(slot)
  const isOwn = inFlight !== undefined && Buffer.compare(inFlight.value, value) === 0
  if (!isOwn || inFlight === undefined) return stepDown(state, 'ballot')
  leadership.inFlight.delete(slot)
  leadership.inFlightBytes -= inFlight.value.length
  if (inFlight.waiters.length > 0) state.decidedWaiters.set(slot, inFlight.waiters)
  tellDecided(state, leadership.ballot, slot, inFlight)
  decideInOrder(state, leadership)
}
