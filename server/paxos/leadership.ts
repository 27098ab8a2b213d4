// The state that exists only while a replica leads: its slots in flight, each follower's progress,
// and the limits on new proposals. Every leadership ends in `stepDown`.

import type { Ballot } from './ballot.ts'
import type { AcceptorTiming, Origin, ProposalStats, Resend, StepDownReason } from './event.ts'
import { isInMembershipWindow } from './members.ts'
import type { AcceptedEntry, Membership, PaxosMessage, Slot } from './message.ts'
import type { RoundTrip } from './resend.ts'
import type { Settings } from './settings.ts'
import type { SlotMap } from './slot-map.ts'
import { delayElection, isMember, type PeerState } from './state.ts'
import type { Thrifty } from './thrifty.ts'

/** A proposal, kept until its slot and all earlier slots are decided. */
export type InFlight = {
  readonly value: Uint8Array
  readonly origin: Origin
  /** For each command, the id of the request that waits for its result, or null. */
  readonly waiters: readonly (number | null)[]
  readonly queuedAt: number
  readonly proposedAt: number
  sentAt: number
  /** The ids of the voters that accepted the value, without duplicates. */
  readonly votes: number[]
  readonly timings: AcceptorTiming[]
  resends: readonly Resend[]
  /** When a quorum had accepted, µs; 0 until then. */
  decidedAt: number
}

export type Proposal = Pick<InFlight, 'value' | 'origin' | 'waiters' | 'queuedAt'>

export type Follower = {
  /** When the follower's last reply under this ballot arrived, µs. */
  lastContactAt: number
  /** When the follower last pinged, µs. Unlike a reply, a ping proves the leader reachable. */
  lastPingAt: number
  /** When the newest message that the follower acknowledged was sent, on the leader's clock. */
  ackedSentAt: number
  /** The newest round of reads that the follower has confirmed. */
  confirmed: number
  applied: Slot
  decided: Slot
}

/** An accept record of the leader that is not durable yet. `record` is its record number. */
export type OwnVote = {
  readonly record: number
  readonly slot: Slot
  readonly bytes: number
  readonly at: number
  /** When the first follower reported the slot durable, µs; Infinity until then. */
  followerDurableAt: number
  /** How long this process has not run since `at`. */
  stalledMicros: number
}

/** A non-voting replica, which is promoted once it has caught up (promotion.ts). */
export type Learner = {
  readonly incarnation: string
  /** The id of its machine; '' if it runs without an agent. */
  machine: string
  /** Whether `learnerRefused` was emitted for it. */
  isReported: boolean
  /** The last slot in which an earlier incarnation of the learner may have voted. */
  readonly mustReach: Slot
  /** Since when the learner has stayed caught up, µs; Infinity while it lags. */
  caughtUpSince: number
  lastContactAt: number
}

export type Leadership = {
  readonly ballot: Ballot
  /** When this leadership began, µs. */
  readonly since: number
  /** The membership that elected this leader. */
  readonly membership: Membership | null
  /** Undecided values of earlier leaders that have not been re-proposed yet. */
  readonly inherited: Map<Slot, AcceptedEntry>
  readonly learners: Map<number, Learner>
  /** When the leader began to check that a quorum of the next membership is alive, µs. */
  livenessCheckAt: number
  readonly inFlight: SlotMap<InFlight>
  inFlightBytes: number
  nextSlot: Slot
  /** The first slot after the inherited ones. Reads wait until it is applied. */
  barrier: Slot
  readonly followers: Map<number, Follower>
  /** The leader's own accept records that are not durable yet, oldest first. */
  readonly ownVotes: OwnVote[]
  /** The total size of the values in `ownVotes`. */
  ownBytes: number
  /** When a quorum had last replied, µs, plus the time that this process has not run since. */
  quorumHeardAt: number
  lastBroadcastAt: number
  /** When the last value was proposed, µs. */
  proposedAt: number
  /** Whether that value had several commands. */
  wasBatchShared: boolean
  /** The highest slot that was announced to followers as decided. */
  announcedDecided: Slot
  /** When the oldest decision that is still unannounced was made, µs. */
  unannouncedSince: number
  /** The number of the newest round of read confirmation. */
  confirm: number
  /** The smoothed time from sending an accept to receiving its reply. */
  readonly roundTrip: RoundTrip
  /** The part of `roundTrip` outside the follower: on the wire, and waiting for either thread. */
  readonly transit: RoundTrip
  /** The round trip of the reply that last completed a quorum, µs. */
  decidingRoundTrip: number
  /** No accept is resent before this time, µs. */
  resendAt: number
  readonly thrifty: Thrifty
}

/** What is kept of the last leadership, only to report the acceptances that come after its end. */
export type FormerLeadership = Pick<Leadership, 'ballot' | 'ownVotes'>

/** Whether the leader may propose in one more slot. */
export function canPropose(state: PeerState, leadership: Leadership): boolean {
  const { settings } = state
  const { inFlight, inFlightBytes, nextSlot, barrier } = leadership
  if (state.applyLag !== null) return false
  if (nextSlot <= barrier || !isInMembershipWindow(state, nextSlot)) return false
  const isFull = inFlight.size >= settings.pipelineSlots || inFlightBytes >= settings.pipelineBytes
  return !isFull && !isDiskBehind(settings, leadership)
}

/**
 * Whether too many of the leader's own accepts are unwritten. Followers can form a quorum without
 * the leader's disk, so without this limit the backlog would grow until the disk looked stalled.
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

/** Updates a follower's liveness and progress from any reply under this ballot. */
export function noteReply(
  state: PeerState,
  follower: Follower,
  message: { sentAt: number; confirm: number; applied: Slot },
): void {
  follower.lastContactAt = state.now
  follower.ackedSentAt = Math.max(follower.ackedSentAt, message.sentAt)
  follower.confirmed = Math.max(follower.confirmed, message.confirm)
  follower.applied = Math.max(follower.applied, message.applied)
}

/** Emits `slotDecided`. If `decidedAt` is 0, the decision was just learned from a peer. */
export function emitDecided(
  state: PeerState,
  ballot: Ballot,
  slot: Slot,
  inFlight: InFlight,
): void {
  const isLearned = inFlight.decidedAt === 0
  state.effects.event({
    type: 'slotDecided',
    ...statsOf(ballot, slot, inFlight),
    decidedAt: isLearned ? state.now : inFlight.decidedAt,
    isLearned,
  })
}

function statsOf(ballot: Ballot, slot: Slot, inFlight: InFlight): ProposalStats {
  const { origin, queuedAt, proposedAt, timings: acceptors, resends } = inFlight
  const size = { commands: inFlight.waiters.length, bytes: inFlight.value.length }
  return { slot, ballot, origin, ...size, queuedAt, proposedAt, acceptors, resends }
}

/** Reports a proposal at step-down: as decided if it had a quorum, otherwise as abandoned. */
function emitAtStepDown(
  state: PeerState,
  ballot: Ballot,
  slot: Slot,
  inFlight: InFlight,
  reason: StepDownReason,
): void {
  if (inFlight.decidedAt !== 0) return emitDecided(state, ballot, slot, inFlight)
  state.effects.event({ type: 'slotAbandoned', ...statsOf(ballot, slot, inFlight), reason })
}

/**
 * Ends the leadership. The next leader may still decide the proposals in flight, so the requests
 * that wait for them have an unknown outcome.
 */
export function stepDown(state: PeerState, reason: StepDownReason): void {
  const { leadership } = state
  if (leadership === null) return
  for (const [slot, inFlight] of leadership.inFlight) {
    state.lostWaiters.push(...inFlight.waiters)
    emitAtStepDown(state, leadership.ballot, slot, inFlight, reason)
  }
  state.formerLeadership = { ballot: leadership.ballot, ownVotes: leadership.ownVotes }
  state.leadership = null
  // The last decided slot may have removed this replica from the membership.
  state.role = isMember(state, state.self) ? 'follower' : 'stranger'
  state.leader = null
  state.effects.event({ type: 'steppedDown', ballot: leadership.ballot, reason })
  delayElection(state)
  // Let another replica campaign first: this one may have a bad disk or network.
  if (reason !== 'ballot') state.electionAt += state.settings.electionMax
}
