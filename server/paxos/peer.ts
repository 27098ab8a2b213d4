// The Paxos peer of one replica: creates its state, dispatches messages to the roles, and drives
// their timers. Senders are screened here: a vote must come from a known member in its recorded
// incarnation, and a leader or candidate may send only under its own ballot.

import { assert, unreachable } from '../base/assert.ts'
import type { CatchUpIo } from '../base/catch-up-io.ts'
import type { CopiedFrom, Sender } from '../base/contract.ts'
import { APPLY_BEHIND_SLOTS } from '../base/limits.ts'
import { Pacer } from '../base/pacer.ts'
import type { Store } from '../base/store.ts'
import { onAccept, onPrepare } from './acceptor.ts'
import { type Ballot, compareBallots, ZERO_BALLOT } from './ballot.ts'
import { isLeaderSuperseded, loadAppliedBallot } from './batch-order.ts'
import { onHello, pingLeader, shouldPingLeader, tickBootstrap } from './bootstrap.ts'
import { catchUpWakeAt, newCatchUp, onEntries, onFetch, tickCatchUp } from './catch-up.ts'
import {
  nextRetryAt,
  onPrepareReject,
  onPreVote,
  onPreVoteAsLearner,
  onPreVoteReply,
  onPromise,
  onPromiseDurable,
  retryRequests,
  seekReelection,
  startPreVote,
} from './election.ts'
import { forceRecovery, type RecoveryTicket } from './forced-recovery.ts'
import { onHandOver } from './hand-over.ts'
import { leaderWakeAt, onHeartbeat, onHeartbeatReply, tickLeader } from './leader-duties.ts'
import { isDiskBehind, stepDown } from './leadership.ts'
import { isRetained, type LogStream, retainApplied } from './log-stream.ts'
import { isKnownMember, restoreMembership } from './members.ts'
import type { Member, PaxosMessage, Slot } from './message.ts'
import { onLearnerProgress, onLearnerReject } from './promotion.ts'
import { isOwnVoteAwaited, onAccepted, onOwnRecordsDurable } from './proposer.ts'
import type { LogRecord } from './record.ts'
import { type Recovered, recover } from './recovery.ts'
import type { Settings } from './settings.ts'
import { SlotMap } from './slot-map.ts'
import {
  onSnapshotChunk,
  onSnapshotFetch,
  onStoreCopyInstalled,
  retainedSnapshotSlot,
  snapshotSourceWakeAt,
  tickSnapshotSource,
} from './snapshot.ts'
import {
  delayElection,
  Effects,
  includesSelf,
  isMember,
  isWritingPromise,
  noteDecided,
  noteDurable,
  type PeerState,
  type ReplyContent,
} from './state.ts'
import { newElectionTimeout, noteSender } from './timeouts.ts'
import type { TailFilter } from './undecided-tail.ts'

export type PeerOptions = {
  readonly gid: number
  readonly self: Member
  /** Ids of all replicas that the group is created with, this one included. */
  readonly peers: readonly number[]
  /** The id of this replica's machine, if it runs under an agent: see promotion.ts. */
  readonly machineId?: string | undefined
  /** With an empty directory, wait for the existing group instead of bootstrapping a new one. */
  readonly isLearner?: boolean | undefined
  readonly settings: Settings
  readonly random: () => number
  /** Shared by the replicas of one host; default its own. */
  readonly pacer?: Pacer
  readonly store: Store
  /** The records of the write-ahead log, oldest first, or the state recovered from them. */
  readonly records: readonly LogRecord[] | Recovered
  /** The last slot that the store has applied. */
  readonly applied: Slot
  readonly nowMicros: number
  /** Start as the only voter, because the majority is lost for good: see forced-recovery.ts. */
  readonly isForcedRecovery?: boolean
  /**
   * The shardmasters' approval of a forced recovery of a shardkv group, from cluster version 3 on.
   */
  readonly recovery?: RecoveryTicket | null
  /** Tells a forced recovery which undecided commands to omit. */
  readonly machine?: TailFilter
  /** Set if the store was just copied from another replica as a file. */
  readonly copied?: CopiedFrom | null
  /** Without it, peers catch up from the log in memory or by a snapshot. */
  readonly io?: CatchUpIo | null
}

export function createPeer(options: PeerOptions): PeerState {
  const { gid, self, peers, settings, random, store, records, applied, nowMicros } = options
  const { membership, promised, marked, log, unconfirmed } =
    'log' in records ? records : recover(records, applied)
  const state: PeerState = {
    ...initialFields(),
    gid,
    self,
    machineId: options.machineId ?? '',
    isLearner: options.isLearner ?? false,
    initialReplicas: peers,
    peers,
    others: peers.filter(replica => replica !== self.replica),
    settings,
    random,
    pacer: options.pacer ?? new Pacer(),
    store,
    log,
    unconfirmed,
    io: options.io ?? null,
    effects: new Effects(gid),
    now: nowMicros,
    role: 'forming',
    membership,
    initialMembership: membership,
    nextGreetingAt: nowMicros,
    nextHelloAt: nowMicros,
    promised,
    marker: { rules: marked, record: 0 },
    lastRequestAt: nowMicros,
    learnedTimeout: newElectionTimeout(settings, nowMicros),
    // The replica may have granted a lease just before it restarted, and must honour that lease.
    leaseHeldUntil: promised.round === 0 ? 0 : nowMicros + settings.leaseHold,
    highestRound: promised.round,
    applied,
    flushed: applied,
    durableAt: nowMicros,
  }
  if (membership !== null) state.role = includesSelf(membership, state) ? 'follower' : 'stranger'
  restoreMembership(state)
  loadAppliedBallot(state)
  delayElection(state)
  if (options.isForcedRecovery === true)
    forceRecovery(state, options.recovery ?? null, options.machine ?? {})
  const found = { promised, applied, decided: log.decided, entries: log.size }
  state.effects.event({ type: 'recovered', formation: state.membership, ...found })
  if (options.copied) onStoreCopyInstalled(state, options.copied)
  return state
}

/** The initial values of the fields that depend on neither the options nor the disk. */
function initialFields() {
  return {
    bootstrapIncarnations: new Map<number, string>(),
    appliedBallot: ZERO_BALLOT,
    ordersBatches: false,
    change: null,
    changeProposedAt: null,
    reportedMembership: null,
    desiredVoters: null,
    seats: null,
    pendingRemoval: [],
    promisedAt: Number.NEGATIVE_INFINITY,
    promiseRecord: 0,
    replacedLeader: null,
    leader: null,
    leaderContactAt: Number.NEGATIVE_INFINITY,
    excusedAt: Number.NEGATIVE_INFINITY,
    readyAt: Number.NEGATIVE_INFINITY,
    candidate: null,
    leadership: null,
    formerLeadership: null,
    catchUp: newCatchUp(),
    snapshotSource: null,
    logStreams: new Map<number, LogStream>(),
    installed: 0,
    durable: 0,
    electionAt: 0,
    applyLag: null,
    withheldReplies: [],
    trimmedBelow: 0,
    decidedWaiters: new SlotMap<readonly (number | null)[]>(),
    lostWaiters: [],
  }
}

/** The messages that are not replies. Receiving one proves that this replica is reachable. */
const REQUEST_TYPES: ReadonlySet<PaxosMessage['type']> = new Set<PaxosMessage['type']>([
  'hello',
  'preVote',
  'prepare',
  'accept',
  'heartbeat',
  'handOver',
  'fetch',
  'snapshotFetch',
])

/** Handles one message. Returns true if a snapshot replaced the store. */
export function onPaxosMessage(state: PeerState, from: Sender, message: PaxosMessage): boolean {
  if (REQUEST_TYPES.has(message.type) && isMember(state, from)) state.lastRequestAt = state.now
  noteSender(state, from.replica)
  switch (message.type) {
    case 'hello':
    case 'helloReply':
      onHello(state, from, message)
      return false
    case 'fetch':
      onFetch(state, from, message)
      return false
    case 'entries':
      if (isKnownMember(state, from)) onEntries(state, from, message)
      return false
    case 'snapshotFetch':
      onSnapshotFetch(state, from, message)
      return false
    case 'snapshotChunk':
      return isKnownMember(state, from) && onSnapshotChunk(state, from, message)
    default:
      if (isMember(state, from)) onConsensusMessage(state, from, message)
      else if (message.type === 'heartbeatReply') onLearnerProgress(state, from, message)
      else if (message.type === 'reject' && message.phase === 'heartbeat')
        onLearnerReject(state, from, message)
      else if (isKnownMember(state, from)) onConsensusMessage(state, from, message)
      else onUnknownSender(state, from, message)
      return false
  }
}

type ConsensusMessage = Exclude<
  PaxosMessage,
  { type: 'hello' | 'helloReply' | 'fetch' | 'entries' | 'snapshotFetch' | 'snapshotChunk' }
>

/** The sender may be a member that this replica does not know yet: ask for its membership. */
function onUnknownSender(state: PeerState, from: Sender, message: ConsensusMessage): void {
  const { initialMembership, membership, now } = state
  if (initialMembership === null || now < state.nextGreetingAt || !REQUEST_TYPES.has(message.type))
    return
  state.nextGreetingAt = now + state.settings.hello
  state.effects.send(from.replica, { type: 'hello', formation: membership })
}

/**
 * Handles a consensus message from a known member. A learner follows the leader, but never votes.
 */
function onConsensusMessage(state: PeerState, from: Sender, message: ConsensusMessage): void {
  if ('ballot' in message && isOwnerOnly(message) && !isOwn(from, message.ballot)) return
  if (message.type === 'accept') return onAccept(state, from, message)
  if (message.type === 'heartbeat') return onHeartbeat(state, from, message)
  if (state.role === 'stranger' || state.role === 'forming') {
    if (message.type === 'preVote') onPreVoteAsLearner(state, from, message)
    return
  }
  switch (message.type) {
    case 'prepare':
      return onPrepare(state, from, message)
    case 'preVote':
      return onPreVote(state, from, message)
    case 'preVoteReply':
      return onPreVoteReply(state, from, message)
    case 'promise':
      return onPromise(state, from, message)
    case 'accepted':
      return onAccepted(state, from, message)
    case 'heartbeatReply':
      return onHeartbeatReply(state, from, message)
    case 'reject':
      return onReject(state, from, message)
    case 'handOver':
      return onHandOver(state, from, message)
    default:
      return unreachable(message)
  }
}

/** Whether only the ballot's owner may send this message. */
function isOwnerOnly({ type }: ConsensusMessage): boolean {
  return OWNER_ONLY_TYPES.has(type)
}

const OWNER_ONLY_TYPES: ReadonlySet<ConsensusMessage['type']> = new Set<ConsensusMessage['type']>([
  'accept',
  'heartbeat',
  'prepare',
  'preVote',
  'handOver',
])

function isOwn(from: Sender, ballot: Ballot): boolean {
  return ballot.replica === from.replica && ballot.incarnation === from.incarnation
}

function onReject(
  state: PeerState,
  from: Sender,
  message: Extract<PaxosMessage, { type: 'reject' }>,
): void {
  const { phase, slot, ballot, promised, reason } = message
  const by = from.replica
  state.effects.event({ type: 'rejected', phase, slot, by, ballot, promised, reason })
  state.highestRound = Math.max(state.highestRound, promised.round)
  noteDecided(state, from.replica, message.decided)
  if (phase === 'prepare') return onPrepareReject(state, message)
  // The peer has promised a higher ballot and will always reject this one, so step down.
  const { leadership } = state
  if (leadership !== null && compareBallots(leadership.ballot, ballot) === 0)
    stepDown(state, 'ballot')
}

/** Records up to `upTo` became durable at time `at`: resumes whatever waited for them. */
export function onDurable(state: PeerState, upTo: number, at: number): void {
  noteDurable(state, upTo, at)
  sendWithheldReplies(state)
  onPromiseDurable(state)
  onOwnRecordsDurable(state)
}

/** Whether anything is waiting for more records to become durable. */
export function isDurableAwaited(state: PeerState): boolean {
  const { withheldReplies, leadership, marker, durable } = state
  if (withheldReplies.length > 0 || isWritingPromise(state)) return true
  if (marker.record > durable) return true
  if (leadership === null) return false
  return isOwnVoteAwaited(state, leadership) || isDiskBehind(state.settings, leadership)
}

/** Sends the withheld replies whose records are now durable. */
function sendWithheldReplies(state: PeerState): void {
  let done = 0
  for (const { after, to, content } of state.withheldReplies) {
    if (after > state.durable) break
    done += 1
    if (content.type === 'message') {
      state.effects.send(to, content.message)
      continue
    }
    sendAccepted(state, to, content)
  }
  if (done > 0) state.withheldReplies.splice(0, done)
}

function sendAccepted(
  state: PeerState,
  to: number,
  content: Extract<ReplyContent, { type: 'accepted' }>,
): void {
  const { ballot, slot, confirm, sentAt, receivedAt } = content
  assert(
    compareBallots(ballot, state.promised) <= 0,
    'a promise outlasts the wait for its disk',
    slot,
  )
  const { applied, now, effects } = state
  // A repeated accept's record may have been durable before the accept arrived.
  const durableMicros = Math.max(0, state.durableAt - receivedAt)
  const answeredMicros = now - receivedAt
  const took = { durableMicros, answeredMicros }
  effects.send(to, { type: 'accepted', ballot, slot, confirm, sentAt, applied, ...took })
  effects.event({ type: 'acceptAnswered', slot, ballot, receivedAt, ...took })
}

/** Seeks re-election after a membership change, since the leader needs the new voters' promises. */
function reelectAfterChange(state: PeerState): void {
  stepDown(state, 'members')
  seekReelection(state)
}

/** Runs the peer's work that is due. */
export function tickPeer(state: PeerState): void {
  // A repeated accept or prepare writes no record, so no `durable` input would release its reply.
  if (state.withheldReplies.length > 0) sendWithheldReplies(state)
  if (state.role === 'forming') return tickBootstrap(state)
  if (isLeaderSuperseded(state)) stepDown(state, 'ballot')
  if (state.leadership !== null && state.leadership.membership !== state.membership)
    reelectAfterChange(state)
  if (state.leadership !== null) tickLeader(state, state.leadership)
  else if (state.role !== 'stranger' && state.now >= state.electionAt) startPreVote(state)
  else if (state.candidate !== null) retryRequests(state, state.candidate)
  if (state.leadership === null) pingLeader(state)
  tickCatchUp(state)
  if (state.snapshotSource !== null) tickSnapshotSource(state, state.snapshotSource)
}

/** When `tickPeer` has something to do next, µs. */
export function peerWakeAt(state: PeerState): number {
  if (state.role === 'forming') return state.nextHelloAt
  let at = state.applyLag === null ? catchUpWakeAt(state) : state.now + state.settings.storePoll
  if (state.leadership !== null) at = Math.min(at, leaderWakeAt(state, state.leadership))
  else if (state.role !== 'stranger') at = Math.min(at, state.electionAt)
  if (shouldPingLeader(state)) at = Math.min(at, state.nextHelloAt)
  if (state.candidate !== null && state.candidate.phase !== 'persisting') {
    at = Math.min(at, nextRetryAt(state, state.candidate))
  }
  if (state.snapshotSource !== null) {
    at = Math.min(at, snapshotSourceWakeAt(state, state.snapshotSource))
  }
  return at
}

/** The records that begin each new log segment, so that older segments can be deleted. */
export function durableState({
  promised,
  initialMembership,
  marker,
}: PeerState): readonly LogRecord[] {
  const records: LogRecord[] =
    initialMembership === null ? [] : [{ type: 'formed', formation: initialMembership }]
  if (promised.round > 0) records.push({ type: 'promise', ballot: promised })
  if (marker.rules > 0) records.push({ type: 'marked', rules: marker.rules })
  return records
}

/**
 * Retains the applied slots on disk, and trims those in memory to their limits. The limits are
 * higher while a peer needs the log after a snapshot and the disk has no room for that.
 */
export function trimLog(state: PeerState): void {
  const { log, settings, applied, flushed, trimmedBelow, effects } = state
  const viewSlot = retainedSnapshotSlot(state)
  retainApplied(state, viewSlot)
  const hasRoom = (state.io?.retained.roomBytes ?? 0) >= settings.snapshotLogBytes
  const upTo =
    viewSlot === null || (hasRoom && isRetained(state, viewSlot + 1)) ? applied : viewSlot
  log.keepWithin({ slots: settings.retainedSlots, bytes: settings.retainedBytes, upTo })
  if (upTo < applied) {
    log.keepWithin({
      slots: settings.snapshotLogSlots,
      bytes: settings.snapshotLogBytes,
      upTo: applied,
    })
  }
  assert(log.first <= applied + 1, 'only applied slots are trimmed', log.first)
  const below = Math.min(log.first, flushed + 1)
  if (below <= trimmedBelow) return
  state.trimmedBelow = below
  effects.event({ type: 'trimmed', below })
}

/**
 * Whether to postpone applying, so that the records and messages that others wait for go out first.
 * `APPLY_BEHIND_SLOTS` keeps applying from being starved.
 */
export function shouldSendBeforeApplying({ log, applied, effects }: PeerState): boolean {
  const behind = log.decided - applied
  if (behind === 0 || behind > APPLY_BEHIND_SLOTS) return false
  return effects.records.length > 0 || effects.sends.length > 0
}
