// How a leader changes who votes. A replica that lost its disk, or is new, learns without a vote, and answers
// heartbeats. When it has had all that is decided for a while, it becomes a member: in the place of its former
// life, if that is silent; in the place of one that is to go; or as one more. Changes follow one another.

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

/** So few slots behind the leader, a replica is as good as level. */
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
 * It has promised more than this leader's ballot, in an election that was lost, and would never hear it: the same
 * leader goes on with a higher one. Not where others may lead by now: the members refuse such a leader themselves.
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

/** Does what a leader has to, by rules that know changes of members. */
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

/** One more, one less or another one, so that the next leader is elected by replicas that are well; or the same. */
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

/** One that is well stays until the one is there that is to come. */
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

/** Whether it speaks for a member whose former life is gone: that one has been silent for as long as it takes. */
export function isHeir(
  { now, settings, leadership }: PeerState,
  { replica, incarnation }: Sender,
): boolean {
  const silentSince = leadership?.followers.get(replica)?.heardAt ?? now
  const isLearner = leadership?.learners.get(replica)?.incarnation === incarnation
  return isLearner && now - silentSince >= settings.formerSilence
}

/** Its vote is one that nobody casts, so the group can only gain: it need not prove for longer than an election that it keeps up. */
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

/** It has been level for so many µs, and is there. */
function isLevel(
  { now, settings }: PeerState,
  { levelSince, heardAt }: Learner,
  micros: number,
): boolean {
  return now - levelSince >= micros && now - heardAt <= settings.electionMax
}

/** Whether a quorum of these has answered since the change is due: who was heard a moment before may be dead. */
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

/** Whether a quorum of these was heard lately: the others could not go on without the one that leaves. */
function areWell(state: PeerState, leadership: Leadership, members: readonly Member[]): boolean {
  const well = members.filter(({ replica }) => {
    return replica === state.self.replica || isHeard(state, leadership, replica)
  })
  return well.length * 2 > members.length
}

/** A new leader takes all for well until it misses them. */
function isHeard(
  { now, settings }: PeerState,
  { followers, since }: Leadership,
  replica: number,
): boolean {
  const heardAt = followers.get(replica)?.heardAt ?? since
  return now - heardAt <= settings.electionMax
}

/** All others are as they should be: another leader has this one go. */
function goIfLast(state: PeerState, leadership: Leadership, members: readonly Member[]): void {
  const { self, leaving, now, settings } = state
  if (leaving.length !== 1 || leaving[0] !== self.replica) return
  const staying = members.filter(({ replica }) => replica !== self.replica)
  const isSettled = now - leadership.since >= settings.electionMax
  if (isSettled && areWell(state, leadership, staying)) handOver(state)
}

/** The new members hold when all slots before are decided. */
function fillUp(state: PeerState, leadership: Leadership): void {
  while (hasRoom(state, leadership)) proposeAt(state, leadership.nextSlot, NOOP)
}
