// How the leader promotes learners and removes voters, one membership change at a time.
//
// A replica that is new or has lost its disk starts as a learner: it follows the log without
// voting, and reports its progress in heartbeat replies.
//
//   lagging learner <----> caught-up learner ----> change proposed ----> voter
//                                       stays caught up      decided, and `membersWindow`
//                                       long enough          slots have passed
//
// A promoted learner replaces its own earlier incarnation once that is unresponsive, replaces a
// voter that is pending removal, or joins as an additional voter. The leader proposes a change only
// after a quorum of the new membership has responded. It never removes itself, but transfers the
// leadership instead. members.ts puts a decided change into effect.

import type { Sender } from '../base/contract.ts'
import type { Rules } from '../base/rules.ts'
import { compareBallots } from './ballot.ts'
import { encodeNewMembers, newMembersIn } from './batch.ts'
import { standAgain } from './election.ts'
import { handOver } from './hand-over.ts'
import { leaseUntil } from './leader-duties.ts'
import { hasRoom, type Leadership, type Learner, stepDown } from './leadership.ts'
import { changesAt } from './members.ts'
import type { Member, PaxosMessage } from './message.ts'
import { NOOP, proposeAt } from './proposer.ts'
import { isMember, type PeerState } from './state.ts'

/** A learner within this many slots of the leader counts as caught up. */
const LEVEL_SLOTS = 32

export function onLearnerHeard(
  state: PeerState,
  { replica, incarnation }: Sender,
  { decided }: Extract<PaxosMessage, { type: 'heartbeatReply' }>,
): void {
  const { leadership, now, log } = state
  if (leadership === null || !state.others.includes(replica)) return
  const known = leadership.learners.get(replica)
  const mustReach = leadership.nextSlot - 1
  const begun = { incarnation, mustReach, levelSince: Number.POSITIVE_INFINITY, heardAt: now }
  const learner = known?.incarnation === incarnation ? known : begun
  leadership.learners.set(replica, learner)
  learner.heardAt = now
  const isLevel = decided >= learner.mustReach && log.decided - decided <= LEVEL_SLOTS
  learner.levelSince = isLevel ? Math.min(learner.levelSince, now) : Number.POSITIVE_INFINITY
}

/**
 * The learner promised a higher ballot in a failed election and would reject this leader forever,
 * so the leader seeks re-election with a higher ballot. It does so only within its lease: after
 * that, another replica may be leading.
 */
export function onLearnerRefused(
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
  standAgain(state)
}

/** On the leader: proposes the next membership change, if the cluster version allows changes. */
export function tickMembers(state: PeerState, { changesMembers }: Rules): void {
  const { change, formation, leadership, leaving } = state
  if (leadership === null || !changesMembers) return
  if (changesAt(state) !== Number.POSITIVE_INFINITY) return fillUp(state, leadership)
  if (leadership.learners.size + leaving.length === 0) return
  if (formation === null || isChanging(leadership)) return
  const { members: before } = formation
  const members = nextMembers(state, leadership, before)
  if (members === before) return goIfLast(state, leadership, before)
  if (!haveAnswered(state, leadership, members) || !hasRoom(state, leadership)) return
  const number = (change?.number ?? 0) + 1
  const value = encodeNewMembers({ number, before, members })
  proposeAt(state, leadership.nextSlot, { ...NOOP, value, origin: 'own', queuedAt: state.now })
}

function isChanging({ inFlight, inherited }: Leadership): boolean {
  if (inherited.size > 0) return true
  for (const [, { value }] of inFlight) if (newMembersIn(value) !== null) return true
  return false
}

/** The membership after adding, removing or replacing one voter; `before` if no change is due. */
function nextMembers(
  state: PeerState,
  leadership: Leadership,
  before: readonly Member[],
): readonly Member[] {
  for (const [place, { replica }] of before.entries()) {
    const successor = successorOf(state, leadership, replica)
    if (successor !== null) return before.with(place, successor)
  }
  const newcomer = newcomerOf(state, leadership, before)
  const leaver = leaverOf(state, leadership, before, newcomer !== null)
  const staying = before.filter(({ replica }) => replica !== leaver)
  if (newcomer !== null) {
    return [...staying, newcomer].sort((one, other) => one.replica - other.replica)
  }
  return leaver === undefined ? before : staying
}

/** Picks a voter to remove. A healthy voter stays until its replacement has caught up. */
function leaverOf(
  state: PeerState,
  leadership: Leadership,
  before: readonly Member[],
  isReplaced: boolean,
): number | undefined {
  const { self, leaving, wanted } = state
  const votes = (id: number) => before.some(({ replica }) => replica === id)
  const mayGo = isReplaced || wanted?.every(votes) === true
  return leaving.find(replica => {
    return replica !== self.replica && (mayGo || !isHeard(state, leadership, replica))
  })
}

/**
 * Whether the sender is a learner whose earlier incarnation has been silent long enough to be
 * replaced.
 */
export function isHeir(
  { now, settings, leadership }: PeerState,
  { replica, incarnation }: Sender,
): boolean {
  const silentSince = leadership?.followers.get(replica)?.heardAt ?? now
  const isLearner = leadership?.learners.get(replica)?.incarnation === incarnation
  return isLearner && now - silentSince >= settings.formerSilence
}

/**
 * The learner that is ready to replace its own earlier incarnation, or null. That incarnation no
 * longer votes, so the group can only gain: staying caught up for one election timeout is enough.
 */
function successorOf(
  state: PeerState,
  { learners, followers }: Leadership,
  replica: number,
): Member | null {
  const learner = learners.get(replica)
  const silentSince = followers.get(replica)?.heardAt ?? state.now
  const isDue = state.now - silentSince >= state.settings.formerSilence
  const proof = Math.min(state.settings.learnerLevel, state.settings.electionMax)
  return learner !== undefined && isDue && isLevel(state, learner, proof)
    ? { replica, incarnation: learner.incarnation }
    : null
}

function newcomerOf(
  state: PeerState,
  { learners }: Leadership,
  before: readonly Member[],
): Member | null {
  for (const [replica, learner] of learners) {
    const isWanted = state.wanted?.includes(replica) === true
    const votes = before.some(member => member.replica === replica)
    if (isWanted && !votes && isLevel(state, learner, state.settings.learnerLevel)) {
      return { replica, incarnation: learner.incarnation }
    }
  }
  return null
}

/** Whether the learner is responsive and has stayed caught up for `micros`. */
function isLevel(
  { now, settings }: PeerState,
  { levelSince, heardAt }: Learner,
  micros: number,
): boolean {
  return now - levelSince >= micros && now - heardAt <= settings.electionMax
}

/**
 * Whether a quorum of `members` has responded since the change became due. An earlier response is
 * not enough: its sender may have died since.
 */
function haveAnswered(
  state: PeerState,
  leadership: Leadership,
  members: readonly Member[],
): boolean {
  const { now, self, settings } = state
  if (now - leadership.rollCallAt > settings.electionMax) leadership.rollCallAt = now
  const { rollCallAt, followers, learners } = leadership
  const present = members.filter(member => {
    const { replica } = member
    const at = isMember(state, member)
      ? followers.get(replica)?.ackedSentAt
      : learners.get(replica)?.heardAt
    return replica === self.replica || (at !== undefined && at > rollCallAt)
  })
  return present.length * 2 > members.length
}

/** Whether a quorum of `members` is responsive, so that the group can go on without this leader. */
function areWell(state: PeerState, leadership: Leadership, members: readonly Member[]): boolean {
  const well = members.filter(({ replica }) => {
    return replica === state.self.replica || isHeard(state, leadership, replica)
  })
  return well.length * 2 > members.length
}

/** A new leader counts every follower as responsive for the first election timeout. */
function isHeard(
  { now, settings }: PeerState,
  { followers, since }: Leadership,
  replica: number,
): boolean {
  const heardAt = followers.get(replica)?.heardAt ?? since
  return now - heardAt <= settings.electionMax
}

/** If only the leader remains to be removed, transfers the leadership to a voter that can do it. */
function goIfLast(state: PeerState, leadership: Leadership, members: readonly Member[]): void {
  const { self, leaving, now, settings } = state
  if (leaving.length !== 1 || leaving[0] !== self.replica) return
  const staying = members.filter(({ replica }) => replica !== self.replica)
  const isSettled = now - leadership.since >= settings.electionMax
  if (isSettled && areWell(state, leadership, staying)) handOver(state)
}

/** Proposes noops up to the slot in which the pending change takes effect. */
function fillUp(state: PeerState, leadership: Leadership): void {
  while (hasRoom(state, leadership)) proposeAt(state, leadership.nextSlot, NOOP)
}
