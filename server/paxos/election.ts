// Becoming leader: a pre-vote that changes nothing (a cut-off replica must not disturb a working
// leader), then phase 1 once for all later slots. Every value that a quorum's promises carry is
// proposed again under the new ballot before anything new: a value of an older ballot is not safe
// until a quorum accepted it under one ballot. Holes are filled with noops.
//
// Phase 1 waits for two disks in a row, which may take longer than any timeout, and each new ballot would give
// them more to write. So whoever is still writing a promise neither stands nor supports another candidate, and
// promises count however late they come.

import { assert } from '../base/assert.ts'
import type { Sender } from '../base/contract.ts'
import { raisePromise } from './acceptor.ts'
import { type Ballot, compareBallots } from './ballot.ts'
import type { ElectionLoss, PromiseTiming } from './event.ts'
import { learnValue } from './learner.ts'
import type { AcceptedEntry, Member, PaxosMessage, Slot } from './message.ts'
import { beginLeadership, proposeInherited } from './proposer.ts'
import {
  awaitCandidate,
  delayElection,
  isMember,
  isPromising,
  loseElection,
  noteDecided,
  type PeerState,
  patience,
  quorumOf,
} from './state.ts'

export type Candidate = {
  /** Durable, and fixed, from the phase after the pre-vote on. */
  ballot: Ballot
  /** The first slot that it does not know to be decided. */
  readonly from: Slot
  readonly startedAt: number
  phase: 'preVote' | 'persisting' | 'prepare'
  readonly preVotes: Set<number>
  /** Its last attempt that came as far as prepares, and had no quorum in time. */
  earlier: Candidate | null
  /** By replica, with the life that gave it. */
  readonly promises: Map<number, Promise1b & { readonly incarnation: string }>
  /** When the prepares left (0: not yet), and when which promise came. */
  preparedAt: number
  readonly timings: PromiseTiming[]
  /** When it last asked those who have not answered, and how often in this phase. */
  askedAt: number
  asked: number
}

type PreVote = Extract<PaxosMessage, { type: 'preVote' }>
type PreVoteReply = Extract<PaxosMessage, { type: 'preVoteReply' }>
type Promise1b = Extract<PaxosMessage, { type: 'promise' }>

/** The leader is missed: asks whether a ballot above all seen so far would be promised. */
export function startPreVote(state: PeerState): void {
  delayElection(state)
  if (isPromising(state)) return
  if (state.leader !== null && state.candidate === null) {
    const { leader, leaderHeardAt: heardAt } = state
    state.effects.event({ type: 'suspected', leader, heardAt })
  }
  const last = state.candidate
  loseElection(state, 'timeout')
  const candidate = stand(state, last?.phase === 'prepare' ? last : (last?.earlier ?? null))
  const { ballot } = candidate
  state.effects.broadcast(state.others, { type: 'preVote', ballot, decided: state.log.decided })
  if (quorumOf(state) === 1) startPrepare(state, candidate)
}

/** The members have changed, and their leader is well: nobody needs to be asked whether it is missed. */
export function standAgain(state: PeerState): void {
  if (state.role === 'stranger') return
  delayElection(state)
  startPrepare(state, stand(state, null))
}

function stand(state: PeerState, earlier: Candidate | null): Candidate {
  assert(isMember(state, state.self), 'only a member stands: it counts its own vote')
  const candidate: Candidate = {
    ballot: nextBallot(state),
    from: state.log.decided + 1,
    startedAt: state.now,
    phase: 'preVote',
    preVotes: new Set([state.self.replica]),
    earlier,
    promises: new Map(),
    preparedAt: 0,
    timings: [],
    askedAt: state.now,
    asked: 0,
  }
  state.role = 'candidate'
  state.candidate = candidate
  return candidate
}

/** A lost question or answer must not cost an election timeout: who was silent is asked again. */
export function askAgain(state: PeerState, candidate: Candidate): void {
  const { ballot, from, phase } = candidate
  if (phase === 'persisting' || state.now < askAgainAt(state, candidate)) return
  candidate.asked += 1
  candidate.askedAt = state.now
  if (phase === 'preVote') askPreVotes(state, candidate)
  else {
    const silent = state.others.filter(replica => !candidate.promises.has(replica))
    state.effects.broadcast(silent, { type: 'prepare', ballot, from })
  }
}

/** µs; ever more rarely within one election. */
export function askAgainAt(state: PeerState, { askedAt, asked }: Candidate): number {
  const { electionAsk, resend } = state.settings
  return askedAt + Math.min(resend, electionAsk * (1 + asked / 4))
}

function nextBallot(state: PeerState): Ballot {
  return { round: Math.max(state.highestRound, state.promised.round) + 1, ...state.self }
}

function askPreVotes(state: PeerState, { ballot, preVotes }: Candidate): void {
  const silent = state.others.filter(replica => !preVotes.has(replica))
  state.effects.broadcast(silent, { type: 'preVote', ballot, decided: state.log.decided })
}

export function onPreVote(state: PeerState, from: Sender, message: PreVote): void {
  const { log, settings } = state
  const { min } = patience(state)
  const isLeaderless = state.leadership === null && state.now - state.leaderHeardAt >= min
  // Two candidates that outdo each other for ever elect nobody.
  const awaitsAnother =
    state.now - state.promisedAt < min && state.promised.replica !== from.replica
  const isPromised = awaitsAnother || isPromising(state)
  const isFresh =
    message.decided + 1 >= log.first && log.decided - message.decided < settings.candidateLag
  const isHigher = compareBallots(message.ballot, state.promised) > 0
  noteDecided(state, from.replica, message.decided)
  // One that lags must catch up first; whoever misses the leader too, and knows more, stands itself.
  if (isLeaderless && !isFresh && state.candidate === null) state.electionAt = state.now
  state.effects.send(from.replica, {
    type: 'preVoteReply',
    ballot: message.ballot,
    isGranted: isLeaderless && !isPromised && isFresh && isHigher,
    promised: state.promised,
    decided: log.decided,
  })
}

/**
 * This replica has no vote. It may have got one in what it lacks, and the candidate may lack how the one that this
 * replica had ended: without a leader, nobody else tells them.
 */
export function onPreVoteWithout(state: PeerState, from: Sender, message: PreVote): void {
  const { decided } = state.log
  noteDecided(state, from.replica, message.decided)
  if (message.decided >= decided) return
  const { ballot } = message
  const { promised } = state
  state.effects.send(from.replica, {
    type: 'preVoteReply',
    ballot,
    isGranted: false,
    promised,
    decided,
  })
}

export function onPreVoteReply(state: PeerState, from: Sender, message: PreVoteReply): void {
  state.highestRound = Math.max(state.highestRound, message.promised.round)
  noteDecided(state, from.replica, message.decided)
  const { candidate } = state
  if (candidate === null || candidate.phase !== 'preVote') return
  if (compareBallots(message.promised, candidate.ballot) >= 0) return outdo(state, candidate)
  if (!message.isGranted || compareBallots(message.ballot, candidate.ballot) !== 0) return
  if (!isMember(state, from)) return
  candidate.preVotes.add(from.replica)
  if (candidate.preVotes.size >= quorumOf(state) && isCalled(state)) startPrepare(state, candidate)
}

/**
 * Whether others reach this replica. One that is answered and never called would win, step down as
 * unreachable, and let the next of its kind win: whoever is well must get the chance. Others' own
 * pre-votes are calls, so this holds nobody up for longer than an election.
 */
function isCalled(state: PeerState): boolean {
  return state.now - state.calledAt <= 2 * state.settings.electionMax
}

/** Someone promised as much: only a higher ballot can win. Nothing was promised for this one yet. */
function outdo(state: PeerState, candidate: Candidate): void {
  candidate.ballot = nextBallot(state)
  candidate.askedAt = state.now
  askPreVotes(state, candidate)
}

/** Promises its own ballot; the prepares leave when that is durable, so no restart reuses it. */
function startPrepare(state: PeerState, candidate: Candidate): void {
  if (compareBallots(candidate.ballot, state.promised) <= 0) return abandon(state, 'ballot')
  candidate.phase = 'persisting'
  candidate.earlier = null
  const { ballot, startedAt } = candidate
  state.effects.event({ type: 'electionStarted', ballot, startedAt })
  raisePromise(state, ballot)
  awaitCandidate(state)
}

/** Called when more records are durable. */
export function onPromiseDurable(state: PeerState): void {
  const { candidate } = state
  if (candidate === null || candidate.phase !== 'persisting') return
  if (isPromising(state)) return
  candidate.phase = 'prepare'
  candidate.preparedAt = state.now
  candidate.askedAt = state.now
  candidate.asked = 0
  const { ballot, from } = candidate
  state.effects.broadcast(state.others, { type: 'prepare', ballot, from })
  const accepted = state.log.acceptedFrom(from)
  const { decided } = state.log
  addPromise(state, candidate, state.self, {
    type: 'promise',
    ballot,
    from,
    accepted,
    decided,
  })
}

export function onPromise(state: PeerState, from: Sender, message: Promise1b): void {
  const candidate = state.candidate?.earlier ?? state.candidate
  if (candidate === null || candidate.phase !== 'prepare') return
  if (compareBallots(message.ballot, candidate.ballot) !== 0) return
  if (message.from !== candidate.from) return
  assert(compareBallots(candidate.ballot, state.promised) === 0, 'a candidate has promised no more')
  state.candidate = candidate
  addPromise(state, candidate, from, message)
}

function addPromise(
  state: PeerState,
  candidate: Candidate,
  { replica, incarnation }: Member,
  promise: Promise1b,
): void {
  if (!candidate.promises.has(replica)) {
    candidate.timings.push({ replica, at: state.now, accepted: promise.accepted.length })
  }
  candidate.promises.set(replica, { ...promise, incarnation })
  if (!hasQuorum(state, candidate)) return
  learnFromPromises(state, candidate)
  // What it has learned may have changed who votes: then others have to promise, too.
  if (state.candidate === candidate && hasQuorum(state, candidate)) win(state, candidate)
}

function hasQuorum(state: PeerState, { promises }: Candidate): boolean {
  const { members } = state.formation ?? { members: [] }
  const given = members.filter(({ replica, incarnation }) => {
    return promises.get(replica)?.incarnation === incarnation
  })
  return given.length >= quorumOf(state)
}

/** Proposes again what may have been decided, with noops between. */
function win(state: PeerState, candidate: Candidate): void {
  state.candidate = null
  state.promisedAt = Number.NEGATIVE_INFINITY
  const { highest, last } = highestAccepted(state, candidate)
  const { decided } = state.log
  const leadership = beginLeadership(state, candidate.ballot)
  for (const [slot, entry] of highest) leadership.inherited.set(slot, entry)
  const { ballot, startedAt, preparedAt, timings: promises } = candidate
  const inherited = highest.size
  const noops = Math.max(0, last - decided) - inherited
  const barrier = Math.max(last, decided) + 1
  const taken = { inherited, noops, barrier }
  state.effects.event({ type: 'electionWon', ballot, startedAt, preparedAt, promises, ...taken })
  leadership.barrier = barrier
  proposeInherited(state, leadership)
}

/** What a voter knows to be decided is taken as it is. */
function learnFromPromises(state: PeerState, candidate: Candidate): void {
  for (const promise of candidate.promises.values()) {
    for (const entry of promise.accepted) {
      if (entry.slot > promise.decided || entry.slot !== state.log.decided + 1) continue
      learnValue(state, entry.slot, entry.value)
    }
  }
}

/** Phase 2a (§2.2): of what the quorum accepted in a slot, the value of the highest ballot. */
function highestAccepted(
  state: PeerState,
  candidate: Candidate,
): { highest: Map<Slot, AcceptedEntry>; last: Slot } {
  const highest = new Map<Slot, AcceptedEntry>()
  let last = 0
  for (const promise of candidate.promises.values()) {
    for (const entry of promise.accepted) {
      if (entry.slot <= state.log.decided) continue
      const known = highest.get(entry.slot)
      if (known === undefined || compareBallots(entry.ballot, known.ballot) > 0) {
        highest.set(entry.slot, entry)
      }
      last = Math.max(last, entry.slot)
    }
  }
  return { highest, last }
}

export function onPrepareReject(
  state: PeerState,
  message: Extract<PaxosMessage, { type: 'reject' }>,
): void {
  const { candidate } = state
  if (candidate === null || compareBallots(message.ballot, candidate.ballot) !== 0) return
  // Others may still make a quorum; only a higher promise makes this ballot useless.
  if (message.reason === 'ballot') abandon(state, message.reason)
}

function abandon(state: PeerState, reason: ElectionLoss): void {
  if (state.candidate === null) return
  loseElection(state, reason)
  delayElection(state)
}
