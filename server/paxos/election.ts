// Leader election. A follower that misses its leader first runs a pre-vote, which changes no
// durable state, so a partitioned replica cannot disturb a working leader. It then runs Paxos phase
// 1 once for all undecided slots.
//
//   follower
//      | election timeout
//      v
//   preVote <--------------------+
//      | a quorum would promise  |
//      v                         |
//   persisting                   | election timeout
//      | own promise is durable  |
//      v                         |
//   prepare ---------------------+
//      | a quorum has promised
//      v
//   leader
//
// A candidate becomes a follower again when it hears from a leader or promises another ballot. The
// winner first re-proposes the values reported in the promises and fills gaps with noops: a value
// is decided only when a quorum has accepted it under a single ballot.
//
// Phase 1 waits for two disk writes in a row, which can outlast any timeout, and each new ballot
// adds more writes. So a replica that is still writing a promise neither campaigns nor grants
// pre-votes, and late promises still count (`previousAttempt`).

import { assert, isStrict } from '../base/assert.ts'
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
  isWritingPromise,
  loseElection,
  noteDecided,
  type PeerState,
  quorumOf,
} from './state.ts'
import { electionTimeout, retryTimeout, stepDownTimeout } from './timeouts.ts'

export type Candidate = {
  /**
   * The ballot may rise during the pre-vote. It is then fixed, and made durable before prepares are
   * sent.
   */
  ballot: Ballot
  /**
   * The first slot that the candidate does not know to be decided. It is fixed only when prepares
   * are sent: a candidate may catch up during its pre-vote, and voters refuse one that lags.
   */
  from: Slot
  readonly startedAt: number
  phase: 'preVote' | 'persisting' | 'prepare'
  readonly preVotes: Set<number>
  /** The last attempt that sent prepares and timed out. A late promise resumes that attempt. */
  previousAttempt: Candidate | null
  /** The promises received, by replica id, each with its sender's incarnation. */
  readonly promises: Map<number, Promise1b & { readonly incarnation: string }>
  /** When the prepares were sent, µs; 0 until then. */
  preparedAt: number
  /** When each promise arrived, for the election's trace. */
  readonly timings: PromiseTiming[]
  /** When this phase's requests were last sent, µs. */
  sentAt: number
  retries: number
}

type PreVote = Extract<PaxosMessage, { type: 'preVote' }>
type PreVoteReply = Extract<PaxosMessage, { type: 'preVoteReply' }>
type Promise1b = Extract<PaxosMessage, { type: 'promise' }>

/** On an election timeout: asks whether peers would promise a ballot above all seen so far. */
export function startPreVote(state: PeerState): void {
  delayElection(state)
  if (isWritingPromise(state)) return
  if (state.leader !== null && state.candidate === null) {
    const { leader, leaderContactAt: heardAt } = state
    state.effects.event({ type: 'suspected', leader, heardAt })
  }
  const last = state.candidate
  loseElection(state, 'timeout')
  const candidate = becomeCandidate(
    state,
    last?.phase === 'prepare' ? last : (last?.previousAttempt ?? null),
  )
  const { ballot } = candidate
  state.effects.broadcast(state.others, { type: 'preVote', ballot, decided: state.log.decided })
  if (quorumOf(state) === 1) startPrepare(state, candidate)
}

/**
 * Re-elects a healthy leader under a higher ballot, as after a membership change. No pre-vote is
 * needed, because there is no other leader to disturb.
 */
export function seekReelection(state: PeerState): void {
  if (state.role === 'stranger') return
  delayElection(state)
  startPrepare(state, becomeCandidate(state, null))
}

function becomeCandidate(state: PeerState, previousAttempt: Candidate | null): Candidate {
  assert(isMember(state, state.self), 'only a member stands: it counts its own vote')
  assert(state.leadership === null, 'a leader steps down before it campaigns')
  const candidate: Candidate = {
    ballot: nextBallot(state),
    from: state.log.decided + 1,
    startedAt: state.now,
    phase: 'preVote',
    preVotes: new Set([state.self.replica]),
    previousAttempt,
    promises: new Map(),
    preparedAt: 0,
    timings: [],
    sentAt: state.now,
    retries: 0,
  }
  state.role = 'candidate'
  state.candidate = candidate
  return candidate
}

/** Resends to peers that have not responded, so a lost message does not cost a whole timeout. */
export function retryRequests(state: PeerState, candidate: Candidate): void {
  const { ballot, from, phase } = candidate
  if (phase === 'persisting' || state.now < nextRetryAt(state, candidate)) return
  candidate.retries += 1
  candidate.sentAt = state.now
  if (phase === 'preVote') requestPreVotes(state, candidate)
  else {
    const unresponsive = state.others.filter(replica => !candidate.promises.has(replica))
    state.effects.broadcast(unresponsive, { type: 'prepare', ballot, from })
  }
}

/**
 * When the next retry is due, µs. The first come early, so that a brief period of connectivity
 * suffices. The interval then grows, since messages may be delayed rather than lost.
 */
export function nextRetryAt(state: PeerState, { sentAt, retries }: Candidate): number {
  return sentAt + Math.ceil(retryTimeout(state) * Math.min(1, (4 + retries) / 16))
}

function nextBallot(state: PeerState): Ballot {
  return { round: Math.max(state.highestRound, state.promised.round) + 1, ...state.self }
}

function requestPreVotes(state: PeerState, { ballot, preVotes }: Candidate): void {
  const unresponsive = state.others.filter(replica => !preVotes.has(replica))
  state.effects.broadcast(unresponsive, { type: 'preVote', ballot, decided: state.log.decided })
}

export function onPreVote(state: PeerState, from: Sender, message: PreVote): void {
  const { log, settings } = state
  const timeout = electionTimeout(state)
  const isLeaderless = state.leadership === null && state.now - state.leaderContactAt >= timeout
  // Give the candidate that just got this replica's promise time to win. Otherwise two candidates
  // could preempt each other forever.
  const awaitsAnother =
    state.now - state.promisedAt < timeout && state.promised.replica !== from.replica
  const isPromised = awaitsAnother || isWritingPromise(state)
  const isUpToDate =
    message.decided + 1 >= log.first && log.decided - message.decided < settings.candidateLag
  const isHigher = compareBallots(message.ballot, state.promised) > 0
  noteDecided(state, from.replica, message.decided)
  // A lagging candidate must catch up first. If this replica has also lost the leader, it campaigns
  // itself.
  if (isLeaderless && !isUpToDate && state.candidate === null) state.electionAt = state.now
  state.effects.send(from.replica, {
    type: 'preVoteReply',
    ballot: message.ballot,
    isGranted: isLeaderless && !isPromised && isUpToDate && isHigher,
    promised: state.promised,
    decided: log.decided,
  })
}

/**
 * Handles a pre-vote on a learner, which never grants it but exchanges decided watermarks. Either
 * side may have missed a membership change, and without a leader nothing else would reveal that.
 */
export function onPreVoteAsLearner(state: PeerState, from: Sender, message: PreVote): void {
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
  if (compareBallots(message.promised, candidate.ballot) >= 0) return raiseBallot(state, candidate)
  if (!message.isGranted || compareBallots(message.ballot, candidate.ballot) !== 0) return
  if (!isMember(state, from)) return
  candidate.preVotes.add(from.replica)
  if (candidate.preVotes.size >= quorumOf(state) && isReachable(state))
    startPrepare(state, candidate)
}

/**
 * Whether a peer has recently sent this replica a request. A replica that receives only replies
 * would win and then step down as unreachable, and several of them could keep a healthy replica
 * from ever winning. Peers' pre-votes count as requests, so this check delays a reachable candidate
 * by one election at most.
 */
function isReachable(state: PeerState): boolean {
  return state.now - state.lastRequestAt <= 2 * stepDownTimeout(state)
}

/** A peer has promised this ballot or a higher one: repeat the pre-vote with a higher ballot. */
function raiseBallot(state: PeerState, candidate: Candidate): void {
  candidate.ballot = nextBallot(state)
  candidate.sentAt = state.now
  requestPreVotes(state, candidate)
}

/**
 * Promises the candidate's own ballot. Prepares wait until that promise is durable, so that a
 * restart cannot reuse the ballot.
 */
function startPrepare(state: PeerState, candidate: Candidate): void {
  assert(candidate.phase === 'preVote', 'a ballot is issued once')
  if (compareBallots(candidate.ballot, state.promised) <= 0) return abandon(state, 'ballot')
  candidate.phase = 'persisting'
  candidate.previousAttempt = null
  const { ballot, startedAt } = candidate
  state.effects.event({ type: 'electionStarted', ballot, startedAt })
  raisePromise(state, ballot)
  awaitCandidate(state)
}

/** Sends the prepares once the candidate's own promise is durable. */
export function onPromiseDurable(state: PeerState): void {
  const { candidate } = state
  if (candidate === null || candidate.phase !== 'persisting') return
  if (isWritingPromise(state)) return
  assert(
    compareBallots(candidate.ballot, state.promised) === 0,
    'a candidate promises its ballot before it sends prepares',
  )
  assert(candidate.promises.size === 0, 'all promises of a ballot cover the same slots')
  candidate.phase = 'prepare'
  candidate.from = state.log.decided + 1
  candidate.preparedAt = state.now
  candidate.sentAt = state.now
  candidate.retries = 0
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
  const candidate = state.candidate?.previousAttempt ?? state.candidate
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
  // The learned slots may have changed the membership, so check the quorum again.
  if (state.candidate === candidate && hasQuorum(state, candidate)) win(state, candidate)
}

function hasQuorum(state: PeerState, { promises }: Candidate): boolean {
  const { members } = state.membership ?? { members: [] }
  const promised = members.filter(({ replica, incarnation }) => {
    return promises.get(replica)?.incarnation === incarnation
  })
  return promised.length >= quorumOf(state)
}

/** Becomes leader and re-proposes every value that may have been decided, with noops in gaps. */
function win(state: PeerState, candidate: Candidate): void {
  assert(!isWritingPromise(state), 'a ballot is durable before it wins')
  assert(candidate.promises.has(state.self.replica), 'a winner inherits its own accepted values')
  state.candidate = null
  state.promisedAt = Number.NEGATIVE_INFINITY
  const { highest, last } = highestAccepted(state, candidate)
  const { decided } = state.log
  const leadership = beginLeadership(state, candidate.ballot)
  for (const [slot, entry] of highest) leadership.inherited.set(slot, entry)
  const { ballot, startedAt, preparedAt, timings: promises } = candidate
  const inherited = highest.size
  const noops = Math.max(0, last - decided) - inherited
  assert(noops >= 0, 'inherited values lie in undecided slots', noops)
  const barrier = Math.max(last, decided) + 1
  const counts = { inherited, noops, barrier }
  state.effects.event({ type: 'electionWon', ballot, startedAt, preparedAt, promises, ...counts })
  leadership.barrier = barrier
  proposeInherited(state, leadership)
}

/** Adopts the values that a promising voter already knows to be decided. */
function learnFromPromises(state: PeerState, candidate: Candidate): void {
  for (const promise of candidate.promises.values()) {
    for (const entry of promise.accepted) {
      if (entry.slot > promise.decided || entry.slot !== state.log.decided + 1) continue
      learnValue(state, entry.slot, entry.value)
    }
  }
}

/** Phase 2a (§2.2): for each slot, picks the value accepted under the highest ballot. */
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
      if (isStrict && known !== undefined) assertAgreement(known, entry)
      if (known === undefined || compareBallots(entry.ballot, known.ballot) > 0) {
        highest.set(entry.slot, entry)
      }
      last = Math.max(last, entry.slot)
    }
  }
  return { highest, last }
}

function assertAgreement(one: AcceptedEntry, other: AcceptedEntry): void {
  if (compareBallots(one.ballot, other.ballot) !== 0) return
  assert(
    Buffer.compare(one.value, other.value) === 0,
    'acceptors hold one value per slot and ballot',
    one.slot,
  )
}

export function onPrepareReject(
  state: PeerState,
  message: Extract<PaxosMessage, { type: 'reject' }>,
): void {
  const { candidate } = state
  if (candidate === null || compareBallots(message.ballot, candidate.ballot) !== 0) return
  // Other voters may still form a quorum; only a higher promise dooms this ballot.
  if (message.reason === 'ballot') abandon(state, message.reason)
}

function abandon(state: PeerState, reason: ElectionLoss): void {
  if (state.candidate === null) return
  loseElection(state, reason)
  delayElection(state)
}
