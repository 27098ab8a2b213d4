// How the leader promotes learners and removes voters, one membership change at a time.
//
// A replica that is new or has lost its disk starts as a learner: it follows the log without
// voting, and reports its progress in heartbeat replies.
//
//   lagging learner
//      | catches up   ^ falls behind
//      v              |
//   caught-up learner
//      | stays caught up for `promoteAfter`
//      v
//   change proposed
//      | decided, and `membersWindow` more slots are decided
//      v
//   voter
//
// A promoted learner replaces its own earlier incarnation once that is unresponsive, replaces a
// voter that is pending removal, or joins as an additional voter. The leader proposes a change only
// after a quorum of the new membership has responded. It never removes itself, but transfers the
// leadership instead. members.ts puts a decided change into effect.
//
// Replica ids are reused, so a machine that once held an id may come back with it. In a group that
// runs under agents, the configuration names the machine of each seat, and only a learner on that
// machine is promoted.

import { assert, isStrict } from '../base/assert.ts'
import type { Sender } from '../base/contract.ts'
import type { Rules } from '../base/rules.ts'
import { compareBallots } from './ballot.ts'
import { encodeNewMembers, newMembersIn } from './batch.ts'
import { seekReelection } from './election.ts'
import { handOver } from './hand-over.ts'
import { assertMembersChange } from './invariants.ts'
import { leaseUntil } from './leader-duties.ts'
import { canPropose, type Leadership, type Learner, stepDown } from './leadership.ts'
import { pendingChangeSlot } from './members.ts'
import type { Member, PaxosMessage } from './message.ts'
import { NOOP, proposeAt } from './proposer.ts'
import { isMember, type PeerState } from './state.ts'

/** A learner within this many slots of the leader counts as caught up. */
const CAUGHT_UP_SLOTS = 32

export function onLearnerProgress(
  state: PeerState,
  { replica, incarnation }: Sender,
  { decided, machine = '' }: Extract<PaxosMessage, { type: 'heartbeatReply' }>,
): void {
  const { leadership, now, log } = state
  if (leadership === null || !state.others.includes(replica)) return
  const known = leadership.learners.get(replica)
  const mustReach = leadership.nextSlot - 1
  const fresh = {
    incarnation,
    machine,
    isReported: false,
    mustReach,
    caughtUpSince: Number.POSITIVE_INFINITY,
    lastContactAt: now,
  }
  const learner = known?.incarnation === incarnation ? known : fresh
  leadership.learners.set(replica, learner)
  learner.lastContactAt = now
  learner.machine = machine
  const isCaughtUp = decided >= learner.mustReach && log.decided - decided <= CAUGHT_UP_SLOTS
  learner.caughtUpSince = isCaughtUp
    ? Math.min(learner.caughtUpSince, now)
    : Number.POSITIVE_INFINITY
  if (learner.isReported || hasSeat(state, replica, learner)) return
  // Until it has caught up, a replaced replica takes itself for a voter, and names no machine.
  if (!isCaughtUp) return
  learner.isReported = true
  const seat = state.seats?.[replica] ?? ''
  state.effects.event({ type: 'learnerRefused', replica, incarnation, machine, seat })
}

/** Whether the learner runs on the machine that the configuration names for its replica id. */
function hasSeat({ seats }: PeerState, replica: number, { machine }: Learner): boolean {
  return seats === null || (seats[replica] ?? '') === machine
}

/**
 * Handles a learner's rejection of a heartbeat. The learner promised a higher ballot in a failed
 * election and would reject this leader forever, so the leader seeks re-election with a higher
 * ballot. It does so only within its lease: after that, another replica may be leading.
 */
export function onLearnerReject(
  state: PeerState,
  { replica }: Sender,
  { phase, slot, ballot, promised, reason }: Extract<PaxosMessage, { type: 'reject' }>,
): void {
  const { leadership, others, effects } = state
  if (leadership === null || !others.includes(replica)) return
  if (compareBallots(leadership.ballot, ballot) !== 0) return
  if (state.now >= leaseUntil(state, leadership)) return
  effects.event({ type: 'rejected', phase, slot, by: replica, ballot, promised, reason })
  state.highestRound = Math.max(state.highestRound, promised.round)
  stepDown(state, 'ballot')
  seekReelection(state)
}

/** On the leader: proposes the next membership change, if the cluster version allows changes. */
export function tickMembers(state: PeerState, { changesMembers }: Rules): void {
  const { change, membership, leadership, pendingRemoval } = state
  if (leadership === null || !changesMembers) return
  if (pendingChangeSlot(state) !== Number.POSITIVE_INFINITY) return fillWindow(state, leadership)
  if (leadership.learners.size + pendingRemoval.length === 0) return
  if (membership === null || isChanging(leadership)) return
  const { members: before } = membership
  const members = nextMembers(state, leadership, before)
  if (members === before) return transferIfLastToRemove(state, leadership, before)
  if (!hasQuorumResponded(state, leadership, members) || !canPropose(state, leadership)) return
  const number = (change?.number ?? 0) + 1
  assert(
    members.some(({ replica }) => replica === state.self.replica),
    'a leader never removes itself',
  )
  if (isStrict) assertMembersChange(before, members)
  const value = encodeNewMembers({ number, before, members })
  proposeAt(state, leadership.nextSlot, { ...NOOP, value, origin: 'own', queuedAt: state.now })
}

/** Whether an undecided slot may hold a membership change. */
export function isChanging({ inFlight, inherited }: Leadership): boolean {
  if (inherited.size > 0) return true
  return inFlight.find(({ value }) => newMembersIn(value) !== null) !== undefined
}

/** The membership after adding, removing or replacing one voter; `before` if no change is due. */
function nextMembers(
  state: PeerState,
  leadership: Leadership,
  before: readonly Member[],
): readonly Member[] {
  for (const [index, { replica }] of before.entries()) {
    const replacement = replacementFor(state, leadership, replica)
    if (replacement !== null) return before.with(index, replacement)
  }
  const added = learnerToAdd(state, leadership, before)
  const removed = voterToRemove(state, leadership, before, added !== null)
  const staying = before.filter(({ replica }) => replica !== removed)
  if (added !== null) {
    return [...staying, added].sort((one, other) => one.replica - other.replica)
  }
  return removed === undefined ? before : staying
}

/** Picks a voter to remove. A healthy voter stays until its replacement has caught up. */
function voterToRemove(
  state: PeerState,
  leadership: Leadership,
  before: readonly Member[],
  isReplaced: boolean,
): number | undefined {
  const { self, pendingRemoval, desiredVoters } = state
  const votes = (id: number) => before.some(({ replica }) => replica === id)
  const mayRemove = isReplaced || desiredVoters?.every(votes) === true
  return pendingRemoval.find(replica => {
    return replica !== self.replica && (mayRemove || !isResponsive(state, leadership, replica))
  })
}

/**
 * Whether the sender is a learner whose earlier incarnation has been silent long enough to be
 * replaced.
 */
export function isReplacementIncarnation(
  { now, settings, leadership }: PeerState,
  { replica, incarnation }: Sender,
): boolean {
  const silentSince = leadership?.followers.get(replica)?.lastContactAt ?? now
  const isLearner = leadership?.learners.get(replica)?.incarnation === incarnation
  return isLearner && now - silentSince >= settings.replaceAfter
}

/**
 * Returns the learner that is ready to replace its own earlier incarnation, or null. The earlier
 * incarnation no longer votes, so replacing it carries no risk, and the learner needs to stay
 * caught up for only one election timeout.
 */
function replacementFor(
  state: PeerState,
  { learners, followers }: Leadership,
  replica: number,
): Member | null {
  const learner = learners.get(replica)
  if (learner === undefined || !hasSeat(state, replica, learner)) return null
  const silentSince = followers.get(replica)?.lastContactAt ?? state.now
  const isDue = state.now - silentSince >= state.settings.replaceAfter
  const stableFor = Math.min(state.settings.promoteAfter, state.settings.electionMax)
  return isDue && hasStayedCaughtUp(state, learner, stableFor)
    ? { replica, incarnation: learner.incarnation }
    : null
}

function learnerToAdd(
  state: PeerState,
  { learners }: Leadership,
  before: readonly Member[],
): Member | null {
  for (const [replica, learner] of learners) {
    const isWanted =
      state.desiredVoters?.includes(replica) === true && hasSeat(state, replica, learner)
    const votes = before.some(member => member.replica === replica)
    if (isWanted && !votes && hasStayedCaughtUp(state, learner, state.settings.promoteAfter)) {
      return { replica, incarnation: learner.incarnation }
    }
  }
  return null
}

/** Whether the learner is responsive and has stayed caught up for `micros`. */
function hasStayedCaughtUp(
  { now, settings }: PeerState,
  { caughtUpSince, lastContactAt }: Learner,
  micros: number,
): boolean {
  return now - caughtUpSince >= micros && now - lastContactAt <= settings.electionMax
}

/**
 * Whether a quorum of `members` has responded since the change became due. An earlier response is
 * not enough: its sender may have died since.
 */
function hasQuorumResponded(
  state: PeerState,
  leadership: Leadership,
  members: readonly Member[],
): boolean {
  const { now, self, settings } = state
  if (now - leadership.livenessCheckAt > settings.electionMax) leadership.livenessCheckAt = now
  const { livenessCheckAt, followers, learners } = leadership
  const present = members.filter(member => {
    const { replica } = member
    const at = isMember(state, member)
      ? followers.get(replica)?.ackedSentAt
      : learners.get(replica)?.lastContactAt
    return replica === self.replica || (at !== undefined && at > livenessCheckAt)
  })
  return present.length * 2 > members.length
}

/** Whether a quorum of `members` is responsive, so that the group can go on without this leader. */
function hasResponsiveQuorum(
  state: PeerState,
  leadership: Leadership,
  members: readonly Member[],
): boolean {
  const responsive = members.filter(({ replica }) => {
    return replica === state.self.replica || isResponsive(state, leadership, replica)
  })
  return responsive.length * 2 > members.length
}

/**
 * Whether the follower has responded within an election timeout. A new leader counts every follower
 * as responsive at first.
 */
function isResponsive(
  { now, settings }: PeerState,
  { followers, since }: Leadership,
  replica: number,
): boolean {
  const lastContactAt = followers.get(replica)?.lastContactAt ?? since
  return now - lastContactAt <= settings.electionMax
}

/**
 * If only the leader remains to be removed, transfers the leadership, so that its successor removes
 * it.
 */
function transferIfLastToRemove(
  state: PeerState,
  leadership: Leadership,
  members: readonly Member[],
): void {
  const { self, pendingRemoval, now, settings } = state
  if (pendingRemoval.length !== 1 || pendingRemoval[0] !== self.replica) return
  const staying = members.filter(({ replica }) => replica !== self.replica)
  const isSettled = now - leadership.since >= settings.electionMax
  if (isSettled && hasResponsiveQuorum(state, leadership, staying)) handOver(state)
}

/** Proposes noops up to the slot in which the pending change takes effect. */
function fillWindow(state: PeerState, leadership: Leadership): void {
  while (canPropose(state, leadership)) proposeAt(state, leadership.nextSlot, NOOP)
}
