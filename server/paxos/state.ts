// The state of a Paxos peer, shared by its roles (acceptor, election, proposer, learner, reads,
// catch-up), and the effects that a step collects. Inputs change the state one at a time. Times are
// in µs on the monotonic clock.

import { assert, isStrict } from '../base/assert.ts'
import type { CatchUpIo } from '../base/catch-up-io.ts'
import type { Address, Event, Message, Send, Sender } from '../base/contract.ts'
import type { LearnedTimeout } from '../base/learned-timeout.ts'
import type { Pacer } from '../base/pacer.ts'
import type { Store } from '../base/store.ts'
import type { ApplyLag } from './apply-lag.ts'
import type { Ballot } from './ballot.ts'
import type { CatchUp } from './catch-up.ts'
import type { Candidate } from './election.ts'
import type { ElectionLoss, RejectReason, VotePhase } from './event.ts'
import type { FormerLeadership, Leadership } from './leadership.ts'
import type { Log } from './log.ts'
import type { LogStream } from './log-stream.ts'
import type { MembersChange } from './members.ts'
import type { Member, Membership, Slot } from './message.ts'
import type { LogRecord } from './record.ts'
import type { Settings } from './settings.ts'
import type { SlotMap } from './slot-map.ts'
import type { SnapshotSource } from './snapshot.ts'
import { electionTimeout, noteWait } from './timeouts.ts'
import type { VersionMarker } from './version-marker.ts'

/**
 * A replica's role. `forming` is a replica before bootstrap, and `stranger` is a learner: a replica
 * without a vote. Both names appear in `/v1/status`, so they cannot change.
 */
export type Role = 'forming' | 'stranger' | 'follower' | 'candidate' | 'leader'

/** A reply that is sent to replica `to` once record number `after` is durable. */
export type WithheldReply = {
  readonly after: number
  readonly to: number
  readonly content: ReplyContent
}

/**
 * The content of a withheld reply. An `accepted` message is built only when it is sent, because it
 * reports how long the write took.
 */
export type ReplyContent =
  | { readonly type: 'message'; readonly message: Message }
  | {
      readonly type: 'accepted'
      readonly ballot: Ballot
      readonly slot: Slot
      /** The leader's round of read confirmation, which the reply echoes (reads.ts). */
      readonly confirm: number
      readonly sentAt: number
      readonly receivedAt: number
    }

export type PeerState = {
  readonly gid: number
  readonly self: Member
  /** The id of this replica's machine; '' if it runs without an agent. */
  readonly machineId: string
  /** Whether this replica takes no part in a bootstrap, because its group exists already. */
  readonly isLearner: boolean
  /** Ids of the replicas that the group was started with. */
  readonly initialReplicas: readonly number[]
  /** Ids of the voters that the configuration asks for; null if it does not specify them. */
  desiredVoters: readonly number[] | null
  /** The machines that the configuration names, by replica id; null if it names none. */
  seats: readonly string[] | null
  /** Ids of the current voters that are not in `desiredVoters`. */
  pendingRemoval: readonly number[]
  /** Ids of all current and desired voters, and of this replica. */
  peers: readonly number[]
  /** `peers` without this replica. */
  others: readonly number[]
  readonly settings: Settings
  /** Returns a number in [0, 1). Seeded by the driver. */
  readonly random: () => number
  readonly pacer: Pacer
  readonly store: Store
  readonly log: Log
  readonly effects: Effects
  /** The time of the current step. */
  now: number
  role: Role
  /** The voters of the first undecided slot; null before bootstrap. */
  membership: Membership | null
  /** The membership that this replica first joined, or that a forced recovery created. */
  initialMembership: Membership | null
  /** The last decided membership change. */
  change: MembersChange | null
  /** When this replica proposed `change`; null unless it was leading when `change` was decided. */
  changeProposedAt: number | null
  /**
   * A membership that a peer reported before this replica's log reached it. Catch-up trusts its
   * members.
   */
  reportedMembership: Membership | null
  /**
   * When this replica may next send a `hello` to an unknown sender, to learn that sender's
   * membership. This limits the rate of such messages.
   */
  nextGreetingAt: number
  /** During bootstrap: the incarnations of the peers that have sent a hello, by replica id. */
  readonly bootstrapIncarnations: Map<number, string>
  /** When the next `hello` is due: to all peers during bootstrap, later as a ping to the leader. */
  nextHelloAt: number
  promised: Ballot
  /** The cluster version that a release must support to start on this log (version-marker.ts). */
  marker: VersionMarker
  /**
   * When this replica last gave its promise to a candidate, possibly itself. Reset to −Infinity
   * once a leader is known.
   */
  promisedAt: number
  /** The number of the log record that holds the last promise to a candidate. */
  promiseRecord: number
  /** The leader that the last promise was to replace, until it is heard from again. */
  replacedLeader: { readonly replica: number; readonly heardAt: number } | null
  /** The ballot of the last leader heard from; null if there was none, or it stepped down. */
  leader: Ballot | null
  leaderContactAt: number
  /** The election timeout, from which all waits for peers are derived (timeouts.ts). */
  readonly learnedTimeout: LearnedTimeout
  /** When a stall of this process last postponed its election. */
  excusedAt: number
  /** When a member last sent this replica a request; initially the process's start time. */
  lastRequestAt: number
  /** When the replica was last able to serve (peer-status.ts); −Infinity if it never was. */
  readyAt: number
  /** No other candidate gets a promise before this time: the leader may be reading on its lease. */
  leaseHeldUntil: number
  /** The highest round seen in any ballot. This replica's next ballot exceeds it. */
  highestRound: number
  /** The highest ballot of an applied batch (batch-order.ts). Replicated state. */
  appliedBallot: Ballot
  /** Whether the applied cluster version has a leader put its ballot into its batches. */
  ordersBatches: boolean
  /** When this replica starts an election, unless it hears from a leader first. */
  electionAt: number
  candidate: Candidate | null
  leadership: Leadership | null
  formerLeadership: FormerLeadership | null
  catchUp: CatchUp
  snapshotSource: SnapshotSource | null
  /** Null with storage in memory. */
  readonly io: CatchUpIo | null
  /** The peers that are being served from the retained log, by replica id. */
  readonly logStreams: Map<number, LogStream>
  /** See `Recovered.unconfirmed`; 0 once an `installed` record says so. */
  unconfirmed: Slot
  applied: Slot
  /** Set while the store is backlogged, or the last slice has left decided slots unapplied. */
  applyLag: ApplyLag | null
  /** The last slot that is durable in the store. */
  flushed: Slot
  /** The slot of the last snapshot that this process installed; 0 if none. */
  installed: Slot
  /** The write-ahead log may drop the records of slots below this one. */
  trimmedBelow: Slot
  /** The number of the last durable record. */
  durable: number
  /** When the last durable record became durable. */
  durableAt: number
  readonly withheldReplies: WithheldReply[]
  /** For each decided slot that is not applied yet: the waiting requests, in command order. */
  readonly decidedWaiters: SlotMap<readonly (number | null)[]>
  /** Requests whose outcome is unknown here, because of a step-down or a snapshot. */
  lostWaiters: (number | null)[]
}

/** The output that a step has collected so far. Records are numbered from 1 since startup. */
export class Effects {
  records: LogRecord[] = []
  sends: Send[] = []
  events: Event[] = []
  recordCount = 0
  private readonly gid: number
  /** Address objects by replica id, cached to avoid an allocation for each message. */
  private readonly addresses: Address[] = []

  constructor(gid: number) {
    this.gid = gid
  }

  /** Queues a record, and returns the number by which the `durable` input will report it. */
  record(record: LogRecord): number {
    this.records.push(record)
    this.recordCount += 1
    return this.recordCount
  }

  send(to: number, message: Message): void {
    this.sends.push({ to: [this.addressOf(to)], message })
  }

  broadcast(to: readonly number[], message: Message): void {
    if (to.length === 0) return
    this.sends.push({ to: to.map(replica => this.addressOf(replica)), message })
  }

  event(event: Event): void {
    this.events.push(event)
  }

  private addressOf(replica: number): Address {
    const known = this.addresses[replica]
    if (known !== undefined) return known
    const address = { gid: this.gid, replica }
    this.addresses[replica] = address
    return address
  }
}

/** The size of a majority of the voters; Infinity before bootstrap. */
export function quorumOf(state: PeerState): number {
  const members = state.membership?.members.length ?? 0
  return members === 0 ? Number.POSITIVE_INFINITY : Math.floor(members / 2) + 1
}

/** Whether the sender is a current voter, in the incarnation that the membership records. */
export function isMember(
  state: PeerState,
  sender: Pick<Sender, 'replica' | 'incarnation'>,
): boolean {
  for (const member of state.membership?.members ?? []) {
    if (member.replica === sender.replica) return member.incarnation === sender.incarnation
  }
  return false
}

/** Whether this incarnation of the replica is in the membership. */
export function includesSelf(membership: Membership, state: Pick<PeerState, 'self'>): boolean {
  return membership.members.some(
    member =>
      member.replica === state.self.replica && member.incarnation === state.self.incarnation,
  )
}

/** Holds back a message until everything recorded so far is durable. */
export function sendWhenDurable(state: PeerState, to: number, content: ReplyContent): void {
  state.withheldReplies.push({ after: state.effects.recordCount, to, content })
}

/** Ends this replica's candidacy, if it has one, and makes it a follower. */
export function loseElection(state: PeerState, reason: ElectionLoss): void {
  const { candidate } = state
  if (candidate === null) return
  const { ballot, startedAt, preparedAt, timings: promises } = candidate
  state.effects.event({
    type: 'electionLost',
    ballot,
    reason,
    startedAt,
    preparedAt,
    promises,
  })
  state.candidate = null
  if (state.role === 'candidate') state.role = 'follower'
}

/**
 * Called after this replica gives its promise to a candidate, possibly itself. Postpones the next
 * election by one timeout, so that the candidate can win. The timeout restarts when the promise is
 * durable. If no leader has come of the last promise, that election failed, and the timeout grows.
 */
export function awaitCandidate(state: PeerState): void {
  noteWait(state, state.promisedAt)
  state.promisedAt = state.now
  state.promiseRecord = state.effects.recordCount
  if (state.leader !== null)
    state.replacedLeader = { replica: state.leader.replica, heardAt: state.leaderContactAt }
  delayElection(state)
}

/** Whether the last promise to a candidate is still being written. */
export function isWritingPromise({ durable, promiseRecord }: PeerState): boolean {
  return durable < promiseRecord
}

/** Notes that the records up to `upTo` became durable at time `at`. */
export function noteDurable(state: PeerState, upTo: number, at: number): void {
  if (isStrict)
    assert(upTo <= state.effects.recordCount, 'only written records become durable', upTo)
  const wasWritingPromise = isWritingPromise(state)
  state.durable = Math.max(state.durable, upTo)
  state.durableAt = at
  const isAwaited = state.promisedAt !== Number.NEGATIVE_INFINITY
  if (!isAwaited || !wasWritingPromise || isWritingPromise(state)) return
  state.promisedAt = state.now
  delayElection(state)
}

/** Restarts the election timer. Its random part grows with the timeout, as elections take longer. */
export function delayElection(state: PeerState): void {
  const { electionMin, electionSpread, electionMax } = state.settings
  const timeout = electionTimeout(state)
  const spread = Math.min(electionMax, electionSpread + timeout - electionMin)
  state.electionAt = state.now + timeout + Math.floor(state.random() * spread)
}

/** Rejects a request, and reports this replica's promise and last decided slot to the sender. */
export function reject(
  state: PeerState,
  to: Sender,
  refused: {
    readonly phase: VotePhase
    readonly ballot: Ballot
    /** The slot of a rejected accept; 0 otherwise. */
    readonly slot: Slot
    readonly reason: RejectReason
  },
): void {
  const { promised } = state
  state.effects.event({ type: 'refused', ...refused, to: to.replica, promised })
  // A learner rejects only heartbeats, so that the leader can raise its ballot (promotion.ts).
  if (state.role === 'stranger' && refused.phase !== 'heartbeat') return
  state.effects.send(to.replica, {
    type: 'reject',
    ...refused,
    promised,
    decided: state.log.decided,
  })
}

/** Notes that peer `source` knows all slots up to `decided` to be decided. */
export function noteDecided(state: PeerState, source: number, decided: Slot): void {
  const { catchUp } = state
  if (decided >= catchUp.knownDecided) {
    catchUp.knownDecided = decided
    catchUp.source = source
  }
  if (state.log.decided >= catchUp.knownDecided) catchUp.behindSince = null
  else catchUp.behindSince ??= state.now
}

/** Picks a random peer, other than `replica` if there is a choice. */
export function randomPeerExcept(state: PeerState, replica: number): number {
  const others = state.others.filter(other => other !== replica)
  const choice = others.length > 0 ? others : state.others
  return choice[Math.floor(state.random() * choice.length)] ?? replica
}
