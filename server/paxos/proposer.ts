// The leader's side of Paxos phase 2 (§2.2): proposes one value per slot under its ballot, with a
// window of slots in flight. A slot is decided when a quorum of voters has accepted it under that
// ballot. The leader's own vote counts only once its record is durable.

import { assert, isStrict } from '../base/assert.ts'
import type { Sender } from '../base/contract.ts'
import { type Ballot, compareBallots } from './ballot.ts'
import { encodeBatch } from './batch.ts'
import type { AcceptorTiming, Resend } from './event.ts'
import {
  emitDecided,
  type Follower,
  type Leadership,
  noteReply,
  type OwnVote,
  type Proposal,
  stepDown,
} from './leadership.ts'
import { decideNext, isInMembershipWindow } from './members.ts'
import type { PaxosMessage, Slot } from './message.ts'
import { delayResend, noteRoundTrip, unknownRoundTrip } from './resend.ts'
import { SlotMap } from './slot-map.ts'
import { isMember, type PeerState, quorumOf } from './state.ts'
import { newThrifty, sendAccept } from './thrifty.ts'
import { recordValue } from './version-marker.ts'

type Accepted = Extract<PaxosMessage, { type: 'accepted' }>

/** The empty list that all proposals share until their first resend, to save an allocation. */
const NO_RESENDS: readonly Resend[] = []

export function beginLeadership(state: PeerState, ballot: Ballot): Leadership {
  assert(state.leadership === null, 'a replica has one leadership at a time')
  assert(ballot.replica === state.self.replica, 'a replica leads under its own ballot')
  assert(isMember(state, state.self), 'only a voter leads')
  const followers = new Map<number, Follower>()
  for (const { replica } of state.membership?.members ?? []) {
    if (replica === state.self.replica) continue
    followers.set(replica, {
      lastContactAt: state.now,
      lastPingAt: state.now,
      ackedSentAt: Number.NEGATIVE_INFINITY,
      confirmed: 0,
      applied: 0,
      decided: 0,
    })
  }
  state.role = 'leader'
  state.leader = ballot
  const leadership: Leadership = {
    ballot,
    inFlight: new SlotMap(),
    inFlightBytes: 0,
    nextSlot: state.log.decided + 1,
    barrier: Number.POSITIVE_INFINITY,
    since: state.now,
    membership: state.membership,
    inherited: new Map(),
    learners: new Map(),
    livenessCheckAt: Number.NEGATIVE_INFINITY,
    followers,
    ownVotes: [],
    ownBytes: 0,
    quorumHeardAt: state.now,
    lastBroadcastAt: state.now,
    proposedAt: state.now,
    wasBatchShared: false,
    announcedDecided: 0,
    unannouncedSince: state.now,
    confirm: 0,
    roundTrip: unknownRoundTrip(),
    transit: unknownRoundTrip(),
    decidingRoundTrip: 0,
    resendAt: 0,
    thrifty: newThrifty(state),
  }
  state.leadership = leadership
  state.effects.event({ type: 'leaderChanged', leader: state.self.replica, ballot })
  return leadership
}

/** Phase 2a: records the value and, without waiting for the disk, sends accepts (thrifty.ts). */
export function proposeAt(state: PeerState, slot: Slot, proposal: Proposal): void {
  const { leadership, log } = state
  assert(leadership !== null, 'only a leader proposes')
  assert(!leadership.inFlight.has(slot), 'one value per slot and ballot', slot)
  const { ballot } = leadership
  assert(slot === leadership.nextSlot, 'slots are proposed in order', slot)
  assert(slot > log.decided, 'nothing is proposed in a decided slot', slot)
  assert(isInMembershipWindow(state, slot), 'the voters of a proposed slot are known', slot)
  assert(compareBallots(ballot, state.promised) === 0, 'a leader has promised no higher ballot')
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
    followerDurableAt: Number.POSITIVE_INFINITY,
    stalledMicros: 0,
  })
  leadership.ownBytes += bytes
  sendAccept(state, leadership, slot, proposal.value)
  leadership.lastBroadcastAt = state.now
  leadership.proposedAt = state.now
  leadership.wasBatchShared = proposal.waiters.length > 1
  leadership.announcedDecided = log.decided
}

/**
 * Re-proposes the values that earlier leaders may have decided, with noops in the gaps and in the
 * first slot after them (`barrier`). Stops at the first slot whose voters are not known yet
 * (members.ts), and continues as slots are decided.
 */
export function proposeInherited(state: PeerState, leadership: Leadership): void {
  const { inherited, barrier } = leadership
  while (leadership.nextSlot <= barrier && isInMembershipWindow(state, leadership.nextSlot)) {
    const value = inherited.get(leadership.nextSlot)?.value
    inherited.delete(leadership.nextSlot)
    const origin = value === undefined ? 'noop' : 'inherited'
    const noop = leadership.nextSlot === barrier ? barrierValue(state, leadership) : NOOP.value
    proposeAt(state, leadership.nextSlot, { ...NOOP, value: value ?? noop, origin })
  }
}

/**
 * The barrier carries the leader's ballot (batch-order.ts). A noop in a gap must not: an inherited
 * batch after it may have been acknowledged.
 */
function barrierValue({ ordersBatches }: PeerState, { ballot }: Leadership): Uint8Array {
  return ordersBatches ? encodeBatch({ wallMs: 0, ballot, commands: [] }) : NOOP.value
}

/** An empty value, for a slot that must be decided but has no commands. */
export const NOOP: Proposal = {
  value: new Uint8Array(0),
  origin: 'noop',
  waiters: [],
  queuedAt: 0,
}

/** Whether the leader's own vote would complete a quorum for some slot. */
export function isOwnVoteAwaited(state: PeerState, leadership: Leadership): boolean {
  const quorum = quorumOf(state)
  for (const { slot } of leadership.ownVotes) {
    const votes = leadership.inFlight.get(slot)?.votes.length ?? 0
    if (votes + 1 >= quorum) return true
  }
  return false
}

/** Counts the leader's own vote for each of its accept records that is now durable. */
export function onOwnRecordsDurable(state: PeerState): void {
  reportFormerOwnVotes(state)
  const { leadership } = state
  if (leadership === null) return
  let done = 0
  for (const own of leadership.ownVotes) {
    if (own.record > state.durable) break
    done += 1
    leadership.ownBytes -= own.bytes
    vote(state, leadership, own.slot, ownTiming(state, own))
  }
  leadership.ownVotes.splice(0, done)
  assert(
    leadership.ownVotes.length > 0 || leadership.ownBytes === 0,
    'no bytes are unwritten once all own accepts are durable',
  )
}

/** Reports the own accept records that became durable after the step-down. They are no votes. */
function reportFormerOwnVotes(state: PeerState): void {
  if (state.formerLeadership === null) return
  const { ballot, ownVotes } = state.formerLeadership
  const done = ownVotes.findLastIndex(({ record }) => record <= state.durable) + 1
  if (done === 0) return
  for (const own of ownVotes.splice(0, done)) {
    const timing = ownTiming(state, own)
    state.effects.event({ type: 'acceptedLate', slot: own.slot, ballot, timing })
  }
}

function ownTiming({ self, durableAt }: PeerState, { at }: OwnVote): AcceptorTiming {
  // Use `durableAt`, not `now`: durability is reported late when nothing waits for it.
  const durableMicros = Math.max(0, durableAt - at)
  return {
    replica: self.replica,
    askedAt: at,
    at: at + durableMicros,
    durableMicros,
    answeredMicros: durableMicros,
  }
}

export function onAccepted(state: PeerState, from: Sender, message: Accepted): void {
  reportIfFormer(state, from, message)
  const { leadership } = state
  if (leadership === null || compareBallots(message.ballot, leadership.ballot) !== 0) return
  const follower = leadership.followers.get(from.replica)
  if (follower === undefined || !isMember(state, from)) return
  noteReply(state, follower, message)
  const micros = state.now - message.sentAt
  noteRoundTrip(leadership.roundTrip, micros)
  noteRoundTrip(leadership.transit, Math.max(0, micros - message.answeredMicros))
  noteFollowerDurable(leadership, message.slot, state.now)
  vote(state, leadership, message.slot, replyTiming(state, from, message))
}

/** Reports a reply that arrived after the step-down. It is no vote. */
function reportIfFormer(state: PeerState, from: Sender, message: Accepted): void {
  const { formerLeadership: former } = state
  const { slot, ballot } = message
  if (former === null || compareBallots(ballot, former.ballot) !== 0) return
  if (!isMember(state, from)) return
  const timing = replyTiming(state, from, message)
  state.effects.event({ type: 'acceptedLate', slot, ballot, timing })
}

function replyTiming({ now }: PeerState, { replica }: Sender, message: Accepted): AcceptorTiming {
  const { sentAt, durableMicros, answeredMicros } = message
  return { replica, askedAt: sentAt, at: now, durableMicros, answeredMicros }
}

/**
 * Notes when a follower first wrote a slot that the leader's disk still lacks. `ownVotes` holds
 * consecutive slots, so it can be indexed by offset.
 */
function noteFollowerDurable({ ownVotes }: Leadership, slot: Slot, now: number): void {
  const first = ownVotes[0]
  const own = first === undefined || slot < first.slot ? undefined : ownVotes[slot - first.slot]
  if (own !== undefined) own.followerDurableAt = Math.min(own.followerDurableAt, now)
}

/** Counts an acceptance, once per voter, and decides the slot when a quorum is reached. */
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
  leadership.decidingRoundTrip = timing.at - timing.askedAt
  decideInOrder(state, leadership)
}

/** Advances the decided watermark. Slots can reach their quorums out of order. */
function decideInOrder(state: PeerState, leadership: Leadership): void {
  const { log } = state
  for (;;) {
    const slot = log.decided + 1
    const inFlight = leadership.inFlight.get(slot)
    if (inFlight === undefined || inFlight.decidedAt === 0) return
    if (leadership.announcedDecided === log.decided) leadership.unannouncedSince = state.now
    assert(log.get(slot)?.value === inFlight.value, 'the value that was voted for is decided', slot)
    if (isStrict) assert(inFlight.votes.length >= quorumOf(state), 'a quorum decides a slot', slot)
    decideNext(state)
    leadership.inFlight.delete(slot)
    leadership.inFlightBytes -= inFlight.value.length
    if (inFlight.waiters.length > 0) state.decidedWaiters.set(slot, inFlight.waiters)
    emitDecided(state, leadership.ballot, slot, inFlight)
  }
}

/**
 * Settles the leader's proposal for a slot that a peer reported as decided. If the value differs, a
 * higher ballot decided it, and the leader steps down.
 */
export function onLearned(state: PeerState, slot: Slot, value: Uint8Array): void {
  const { leadership } = state
  if (leadership === null) return
  const inFlight = leadership.inFlight.get(slot)
  const isOwn = inFlight !== undefined && Buffer.compare(inFlight.value, value) === 0
  if (isStrict)
    assert(
      isOwn || !inFlight?.decidedAt,
      'a value that a quorum has accepted is the decided one',
      slot,
    )
  if (!isOwn || inFlight === undefined) return stepDown(state, 'ballot')
  leadership.inFlight.delete(slot)
  leadership.inFlightBytes -= inFlight.value.length
  if (inFlight.waiters.length > 0) state.decidedWaiters.set(slot, inFlight.waiters)
  emitDecided(state, leadership.ballot, slot, inFlight)
  decideInOrder(state, leadership)
}
