// The state of one replica's Paxos side, shared by the roles (acceptor, election, proposer, learner,
// reads, catch-up), and the effects that a step collects. Everything here is changed by one input at
// a time; nothing here knows what the values in the log mean.

import type { Address, Event, Message, Send, Sender } from '../base/contract.ts'
import type { Store } from '../base/store.ts'
import type { Ballot } from './ballot.ts'
import type { CatchUp } from './catch-up.ts'
import type { Candidate } from './election.ts'
import type { ElectionLoss, Refusal, VotePhase } from './event.ts'
import type { Leadership } from './leadership.ts'
import type { Log } from './log.ts'
import type { Mark } from './mark.ts'
import type { MembersChange } from './members.ts'
import type { Formation, Member, Slot } from './message.ts'
import type { LogRecord } from './record.ts'
import type { Settings } from './settings.ts'
import type { SlotMap } from './slot-map.ts'
import type { SnapshotSource } from './snapshot.ts'

export type Role = 'forming' | 'stranger' | 'follower' | 'candidate' | 'leader'

/** Something said to another replica as soon as the record with this number is durable. */
export type Claim = { readonly after: number; readonly to: number; readonly build: ClaimBuild }

/** What the claim says; an accepted tells how long it took to become durable. */
export type ClaimBuild =
  | { readonly type: 'message'; readonly message: Message }
  | {
      readonly type: 'accepted'
      readonly ballot: Ballot
      readonly slot: Slot
      readonly confirm: number
      readonly sentAt: number
      readonly receivedAt: number
    }

export type PeerState = {
  readonly gid: number
  readonly self: Member
  /** Ids of the replicas that the group was started with. */
  readonly founders: readonly number[]
  /** … that are to vote, as its configuration says; null: it does not say. */
  wanted: readonly number[] | null
  /** Members that are not to vote any more. */
  leaving: readonly number[]
  /** Ids of all that vote or are to, this one included. */
  peers: readonly number[]
  others: readonly number[]
  readonly settings: Settings
  /** 0 ≤ random() < 1, seeded by the shell. */
  readonly random: () => number
  readonly store: Store
  readonly log: Log
  readonly effects: Effects
  /** Monotonic clock of this step, µs. */
  now: number
  role: Role
  /** Who votes in the first undecided slot. */
  formation: Formation | null
  /** As it was when this replica first met the others. */
  formed: Formation | null
  /** The last change of members that is decided. */
  change: MembersChange | null
  /** When this replica proposed it; null: another one did, or it led no more when it was decided. */
  changeProposedAt: number | null
  /** Newer members that others have told of. */
  told: Formation | null
  /** When an unknown replica may be asked again who it is. */
  nextGreetingAt: number
  /** Incarnations of unformed peers, while forming. */
  readonly fresh: Map<number, string>
  nextHelloAt: number
  promised: Ballot
  mark: Mark
  /** Time of the last promise to a candidate, perhaps this replica, that has not won yet, µs. */
  promisedAt: number
  /** Number of the record that this promise waits for. */
  promiseRecord: number
  /** At that promise: time when the silent leader had been heard last, µs. */
  missedSince: number
  /** Ballot of the leader that was heard last; null: there is none, or it gave up. */
  leader: Ballot | null
  leaderHeardAt: number
  /**
   * Time of the last late heartbeat, µs. A leader that was late lately gets a longer timeout. Infinity
   * until a first leader was heard: elections take long then.
   */
  lateAt: number
  /** Time when another member last sent a message that answers nothing, µs. Starts with the process. */
  calledAt: number
  /** Until when it is known to have served; −Infinity before it did: see peer-status.ts. */
  readyAt: number
  /** No vote for others before this time: a leader may be reading on its lease. */
  leaseHeldUntil: number
  highestRound: number
  electionAt: number
  candidate: Candidate | null
  leadership: Leadership | null
  catchUp: CatchUp
  snapshotSource: SnapshotSource | null
  applied: Slot
  /** The store is durable up to here. */
  flushed: Slot
  /** Of the last snapshot that this process has put in the store's place; 0: none. */
  installed: Slot
  /** Nobody needs the records of slots below any more. */
  trimmedBelow: Slot
  /** Number of the last durable record, and when it became so. */
  durable: number
  durableAt: number
  readonly claims: Claim[]
  /** Of decided slots: requests to be answered when they are applied, in the order of commands. */
  readonly decidedWaiters: SlotMap<readonly (number | null)[]>
  /** Requests whose outcome this replica will not see: it lost the leadership. */
  lostWaiters: (number | null)[]
}

/** What a step has collected so far. Records are numbered from 1 over the life of the peer. */
export class Effects {
  records: LogRecord[] = []
  sends: Send[] = []
  events: Event[] = []
  recordCount = 0
  private readonly gid: number
  /** Of the replicas that were sent something: the same objects each time. */
  private readonly addresses: Address[] = []

  constructor(gid: number) {
    this.gid = gid
  }

  /** The number under which `durable` will report it. */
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

/** More than half of the members; 0 members have no quorum. */
export function quorumOf(state: PeerState): number {
  const members = state.formation?.members.length ?? 0
  return members === 0 ? Number.POSITIVE_INFINITY : Math.floor(members / 2) + 1
}

/** Whether the sender is a voter of this group, in the life that the group knows. */
export function isMember(
  state: PeerState,
  sender: Pick<Sender, 'replica' | 'incarnation'>,
): boolean {
  for (const member of state.formation?.members ?? []) {
    if (member.replica === sender.replica) return member.incarnation === sender.incarnation
  }
  return false
}

/** Whether this very life of the replica is a member. */
export function isIn(formation: Formation, state: Pick<PeerState, 'self'>): boolean {
  return formation.members.some(
    member =>
      member.replica === state.self.replica && member.incarnation === state.self.incarnation,
  )
}

/** Holds back a message until everything recorded so far is durable. */
export function claim(state: PeerState, to: number, build: ClaimBuild): void {
  state.claims.push({ after: state.effects.recordCount, to, build })
}

/** The candidate gives up and becomes a follower. */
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

/** A candidate, perhaps this replica, has this promise: it gets one election timeout to win, once that is written. */
export function awaitCandidate(state: PeerState): void {
  state.promisedAt = state.now
  state.promiseRecord = state.effects.recordCount
  state.missedSince = state.leaderHeardAt
  delayElection(state)
}

/** Its last promise to a candidate is not durable yet. */
export function isPromising({ durable, promiseRecord }: PeerState): boolean {
  return durable < promiseRecord
}

/** Records up to `upTo` are durable since `at`. */
export function noteDurable(state: PeerState, upTo: number, at: number): void {
  const wasPromising = isPromising(state)
  state.durable = Math.max(state.durable, upTo)
  state.durableAt = at
  const isAwaited = state.promisedAt !== Number.NEGATIVE_INFINITY
  if (!isAwaited || !wasPromising || isPromising(state)) return
  state.promisedAt = state.now
  delayElection(state)
}

/** A replaced leader still sends. If it was silent only for a short time, it was late and not gone. */
export function noteOutdone(state: PeerState): void {
  if (state.now - state.missedSince < state.settings.electionMin) state.lateAt = state.now
}

/** How long a follower waits for a silent leader, µs. A leader that was never late lately gets less. */
export function patience(state: PeerState): { readonly min: number; readonly max: number } {
  const { settings } = state
  const isSteady = state.now - state.lateAt >= settings.steady
  return isSteady
    ? { min: settings.electionSoonMin, max: settings.electionSoonMax }
    : { min: settings.electionMin, max: settings.electionMax }
}

/** A fresh random wait of one election timeout. */
export function delayElection(state: PeerState): void {
  const { min, max } = patience(state)
  state.electionAt = state.now + min + Math.floor(state.random() * (max - min))
}

/** Says why not, with what the asker needs to do better: the promise, and how far decisions are. */
export function refuse(
  state: PeerState,
  to: Sender,
  refused: {
    readonly phase: VotePhase
    readonly ballot: Ballot
    /** Of an accept; 0 otherwise. */
    readonly slot: Slot
    readonly reason: Refusal
  },
): void {
  const { promised } = state
  if (refused.phase !== 'prepare') noteOutdone(state)
  state.effects.event({ type: 'refused', ...refused, to: to.replica, promised })
  // One without a vote is asked for none, but a leader that it cannot hear has to know (promotion.ts).
  if (state.role === 'stranger' && refused.phase !== 'heartbeat') return
  state.effects.send(to.replica, {
    type: 'reject',
    ...refused,
    promised,
    decided: state.log.decided,
  })
}

/** Someone knows that all slots up to `decided` are decided. */
export function noteDecided(state: PeerState, source: number, decided: Slot): void {
  const { catchUp } = state
  if (decided >= catchUp.known) {
    catchUp.known = decided
    catchUp.source = source
  }
  if (state.log.decided >= catchUp.known) catchUp.behindSince = null
  else catchUp.behindSince ??= state.now
}

/** Another replica of the group, by chance. */
export function otherThan(state: PeerState, replica: number): number {
  const others = state.others.filter(other => other !== replica)
  const choice = others.length > 0 ? others : state.others
  return choice[Math.floor(state.random() * choice.length)] ?? replica
}
