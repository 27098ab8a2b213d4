// What a leader knows while it leads: its slots in flight, how far each follower is, and what it may
// still open. Leading ends in one place (stepDown), whatever the reason.

import type { Ballot } from './ballot.ts'
import type { AcceptorTiming, Origin, ProposalFacts, Resend, StepDownReason } from './event.ts'
import { isWithinMembers } from './members.ts'
import type { AcceptedEntry, Formation, PaxosMessage, Slot } from './message.ts'
import type { AnswerTime } from './resend.ts'
import type { Settings } from './settings.ts'
import type { SlotMap } from './slot-map.ts'
import { delayElection, isMember, type PeerState } from './state.ts'
import type { Spread } from './thrifty.ts'

/** A value in its slot, proposed and not yet known to be decided in order. */
export type InFlight = {
  readonly value: Uint8Array
  readonly origin: Origin
  /** Requests that wait for its commands, in the order of the commands; null for none. */
  readonly waiters: readonly (number | null)[]
  readonly queuedAt: number
  readonly proposedAt: number
  sentAt: number
  /** Who accepted it: a member stands here once. */
  readonly votes: number[]
  readonly timings: AcceptorTiming[]
  resends: readonly Resend[]
  decidedAt: number
}

export type Proposal = Pick<InFlight, 'value' | 'origin' | 'waiters' | 'queuedAt'>

export type Follower = {
  /** When its last answer to this ballot came. */
  heardAt: number
  /** When it last called unasked: answers alone come through to a leader that is cut off, too. */
  calledAt: number
  /** When the newest message that it answered was sent, by this leader's clock. */
  ackedSentAt: number
  /** The newest read confirmation that it answered. */
  confirmed: number
  applied: Slot
  decided: Slot
}

type OwnVote = {
  readonly record: number
  readonly slot: Slot
  readonly bytes: number
  readonly at: number
  /** When the first follower had it on its disk; Infinity: none has. */
  othersAt: number
}

/** One without a vote, which gets it when it has caught up (promotion.ts). */
export type Learner = {
  readonly incarnation: string
  /** What a former life of it may have voted for ends here. */
  readonly mustReach: Slot
  /** Since when it is level; Infinity: it is not. */
  levelSince: number
  heardAt: number
}

export type Leadership = {
  readonly ballot: Ballot
  readonly since: number
  /** By whom it was elected. */
  readonly formation: Formation | null
  /** What earlier leaders left open, and was not proposed again yet. */
  readonly inherited: Map<Slot, AcceptedEntry>
  readonly learners: Map<number, Learner>
  /** Since when it waits for a sign of life from those who are to be the next members. */
  rollCallAt: number
  readonly inFlight: SlotMap<InFlight>
  inFlightBytes: number
  nextSlot: Slot
  /** The first slot of its own: reads wait until it is applied. */
  barrier: Slot
  readonly followers: Map<number, Follower>
  /** Own records not yet durable, oldest first. */
  readonly ownVotes: OwnVote[]
  /** Of the values in them. */
  ownBytes: number
  lastBroadcastAt: number
  /** When it last proposed something. */
  proposedAt: number
  /** The highest watermark that was told to everyone. */
  toldDecided: Slot
  decidedSince: number
  /** The newest read confirmation asked for. */
  confirm: number
  /** Of accepts. */
  readonly answerTime: AnswerTime
  /** No accept is sent again before this time; nothing is due by then while any is in flight. */
  resendAt: number
  readonly spread: Spread
}

/** Whether one more slot may be opened. */
export function hasRoom(state: PeerState, leadership: Leadership): boolean {
  const { settings } = state
  const { inFlight, inFlightBytes, nextSlot, barrier } = leadership
  if (nextSlot <= barrier || !isWithinMembers(state, nextSlot)) return false
  const isFull = inFlight.size >= settings.pipelineSlots || inFlightBytes >= settings.pipelineBytes
  return !isFull && !isDiskBehind(settings, leadership)
}

/**
 * A quorum of others may be quicker than the own disk. What it has yet to write must not grow until it
 * seems to stand still.
 */
export function isDiskBehind(settings: Settings, { ownBytes }: Leadership): boolean {
  return ownBytes >= settings.pipelineBytes
}

export function acceptMessage(
  state: PeerState,
  leadership: Leadership,
  slot: Slot,
  value: Uint8Array,
): PaxosMessage {
  return {
    type: 'accept',
    ballot: leadership.ballot,
    slot,
    value,
    decided: state.log.decided,
    confirm: leadership.confirm,
    sentAt: state.now,
  }
}

/** What any answer to this ballot tells: it is alive, and how far it is. */
export function noteAnswer(
  state: PeerState,
  follower: Follower,
  message: { sentAt: number; confirm: number; applied: Slot },
): void {
  follower.heardAt = state.now
  follower.ackedSentAt = Math.max(follower.ackedSentAt, message.sentAt)
  follower.confirmed = Math.max(follower.confirmed, message.confirm)
  follower.applied = Math.max(follower.applied, message.applied)
}

/** `decidedAt` 0: it was learned just now. */
export function tellDecided(
  state: PeerState,
  ballot: Ballot,
  slot: Slot,
  inFlight: InFlight,
): void {
  const isLearned = inFlight.decidedAt === 0
  state.effects.event({
    type: 'slotDecided',
    ...factsOf(ballot, slot, inFlight),
    decidedAt: isLearned ? state.now : inFlight.decidedAt,
    isLearned,
  })
}

function factsOf(ballot: Ballot, slot: Slot, inFlight: InFlight): ProposalFacts {
  const { origin, queuedAt, proposedAt, timings: acceptors, resends } = inFlight
  const size = { commands: inFlight.waiters.length, bytes: inFlight.value.length }
  return { slot, ballot, origin, ...size, queuedAt, proposedAt, acceptors, resends }
}

/** What becomes of an open proposal is not seen here, unless it only waited for an earlier slot. */
function tellLeft(
  state: PeerState,
  ballot: Ballot,
  slot: Slot,
  inFlight: InFlight,
  reason: StepDownReason,
): void {
  if (inFlight.decidedAt !== 0) return tellDecided(state, ballot, slot, inFlight)
  state.effects.event({ type: 'slotAbandoned', ...factsOf(ballot, slot, inFlight), reason })
}

/** Ceases to lead. What was proposed may be decided yet, by the next leader: waiters are lost. */
export function stepDown(state: PeerState, reason: StepDownReason): void {
  const { leadership } = state
  if (leadership === null) return
  for (const [slot, inFlight] of leadership.inFlight) {
    state.lostWaiters.push(...inFlight.waiters)
    tellLeft(state, leadership.ballot, slot, inFlight, reason)
  }
  state.leadership = null
  // The slot that it decided or learned last may have ended its own vote.
  state.role = isMember(state, state.self) ? 'follower' : 'stranger'
  state.leader = null
  state.effects.event({ type: 'steppedDown', ballot: leadership.ballot, reason })
  delayElection(state)
  // A sick disk or a lost network is no place to lead from again at once.
  if (reason !== 'ballot') state.electionAt += state.settings.electionMax
}
