// The events that a Paxos peer emits for metrics, traces and logs. Times are in µs on this
// replica's clock. An event without a timestamp happened in the step that emitted it.

import type { Ballot } from './ballot.ts'
import type { Member, Membership, Slot } from './message.ts'

/** The source of a proposed value: this leader, an earlier leader, or a noop that fills a slot. */
export type Origin = 'own' | 'inherited' | 'noop'

export type AcceptorTiming = {
  readonly replica: number
  /** When the accept was sent. Spare followers get it later than the others (thrifty.ts). */
  readonly askedAt: number
  /** When the reply arrived; for the leader itself, when its own record became durable. */
  readonly at: number
  /** From receipt to the durable record, on the acceptor's clock. */
  readonly durableMicros: number
  /** From receipt until the reply was sent, on the acceptor's clock. */
  readonly answeredMicros: number
}

/** One voter's promise to a candidate. */
export type PromiseTiming = {
  readonly replica: number
  readonly at: number
  /** How many accepted entries the promise reported. */
  readonly accepted: number
}

export type Resend = { readonly to: number; readonly at: number }

/**
 * Why a leader stepped down. `ballot`: it saw a higher ballot. `unreachable`: it can reach its
 * followers, but they cannot connect to it.
 */
export type StepDownReason =
  | 'ballot'
  | 'noQuorum'
  | 'unreachable'
  | 'slowDisk'
  | 'handedOver'
  /** The membership has changed, and the leader seeks re-election by the new voters. */
  | 'members'

/**
 * Why a candidate gave up. `leader` means that it heard from a live leader; see also
 * `RejectReason`.
 */
export type ElectionLoss = 'ballot' | 'lease' | 'behind' | 'timeout' | 'leader'

/**
 * Why an acceptor rejected a request: it promised a higher ballot, its leader's lease still holds,
 * or the candidate's log is too far behind.
 */
export type RejectReason = 'ballot' | 'lease' | 'behind'
export type VotePhase = 'prepare' | 'accept' | 'heartbeat'

/** The leader's record of one proposal. */
export type ProposalStats = {
  readonly slot: Slot
  readonly ballot: Ballot
  readonly origin: Origin
  readonly commands: number
  readonly bytes: number
  /** When the oldest command of the batch was queued; 0 if there is no command. */
  readonly queuedAt: number
  readonly proposedAt: number
  /**
   * The acceptors' replies, in order of arrival. Replies after the decision are reported by
   * `acceptedLate`.
   */
  readonly acceptors: readonly AcceptorTiming[]
  /** The first few retransmissions, oldest first. */
  readonly resends: readonly Resend[]
}

export type PaxosEvent =
  /** The replica has started and restored its state from disk. */
  | {
      readonly type: 'recovered'
      readonly formation: Membership | null
      readonly promised: Ballot
      readonly applied: Slot
      readonly decided: Slot
      readonly entries: number
    }
  /** For the first time since its start, the replica has a leader and is caught up. */
  | { readonly type: 'ready' }
  /** The group was bootstrapped. In all events, `formation` is the membership. */
  | { readonly type: 'formed'; readonly formation: Membership }
  /** A forced recovery has superseded this replica's log: see forced-recovery.ts. */
  | { readonly type: 'outdated' }
  /** The leader does not promote a learner on `machine`, since its seat is on machine `seat`. */
  | {
      readonly type: 'learnerRefused'
      readonly replica: number
      readonly incarnation: string
      readonly machine: string
      readonly seat: string
    }
  /** This replica's log has reached `slot`, from which a new membership is in effect. */
  | {
      readonly type: 'membersChanged'
      readonly slot: Slot
      readonly formation: Membership
      readonly before: readonly Member[]
      /** When this replica proposed the change; null if it was not the leader. */
      readonly proposedAt: number | null
    }
  /** This follower's election timer has expired. `heardAt` is its last contact with the leader. */
  | { readonly type: 'suspected'; readonly leader: Ballot; readonly heardAt: number }
  /** The pre-vote succeeded, and the candidate is persisting its own promise. */
  | { readonly type: 'electionStarted'; readonly ballot: Ballot; readonly startedAt: number }
  | {
      readonly type: 'electionWon'
      readonly ballot: Ballot
      /** How many values of earlier leaders must be proposed again. */
      readonly inherited: number
      /** How many gaps between those values are filled with noops. */
      readonly noops: number
      /** The first slot after the inherited values and the gaps between them. */
      readonly barrier: Slot
      readonly startedAt: number
      /** When the prepares were sent. */
      readonly preparedAt: number
      readonly promises: readonly PromiseTiming[]
    }
  | {
      readonly type: 'electionLost'
      readonly ballot: Ballot
      readonly reason: ElectionLoss
      readonly startedAt: number
      /** When the prepares were sent; 0 if they never were. */
      readonly preparedAt: number
      readonly promises: readonly PromiseTiming[]
    }
  | { readonly type: 'leaderChanged'; readonly leader: number | null; readonly ballot: Ballot }
  | { readonly type: 'steppedDown'; readonly ballot: Ballot; readonly reason: StepDownReason }
  /**
   * Emitted by the leader once for each slot that it proposed. `isLearned`: the leader saw no
   * quorum, but another replica reported the slot as decided with the same value.
   */
  | (ProposalStats & {
      readonly type: 'slotDecided'
      readonly decidedAt: number
      readonly isLearned: boolean
    })
  /** The leader stepped down with the slot undecided; the next leader reports the outcome. */
  | (ProposalStats & { readonly type: 'slotAbandoned'; readonly reason: StepDownReason })
  /**
   * On the proposer: an acceptor replied after the slot was decided, or after the step-down. May be
   * emitted twice.
   */
  | {
      readonly type: 'acceptedLate'
      readonly slot: Slot
      readonly ballot: Ballot
      readonly timing: AcceptorTiming
    }
  /** On an acceptor: the reply to an accept was sent. */
  | {
      readonly type: 'acceptAnswered'
      readonly slot: Slot
      readonly ballot: Ballot
      readonly receivedAt: number
      readonly durableMicros: number
      readonly answeredMicros: number
    }
  /** Slots from…to were applied to the state machine in one step. */
  | { readonly type: 'applied'; readonly from: Slot; readonly to: Slot }
  /** A peer has rejected this replica's request. `slot` is 0 unless the request was an accept. */
  | {
      readonly type: 'rejected'
      readonly phase: VotePhase
      readonly slot: Slot
      readonly by: number
      readonly ballot: Ballot
      readonly promised: Ballot
      readonly reason: RejectReason
    }
  /** This replica has rejected a peer's request. */
  | {
      readonly type: 'refused'
      readonly phase: VotePhase
      readonly slot: Slot
      readonly to: number
      readonly ballot: Ballot
      readonly promised: Ballot
      readonly reason: RejectReason
    }
  | { readonly type: 'resent'; readonly slot: Slot; readonly to: number }
  /** Slots from…to were fetched from another replica. */
  | {
      readonly type: 'caughtUp'
      readonly from: Slot
      readonly to: Slot
      readonly source: 'log' | 'snapshot'
      readonly replica: number
      readonly bytes: number
      /** When this replica fell behind. */
      readonly behindSince: number
      /** Whether this replica now has every slot that it knows to be decided. */
      readonly isLevel: boolean
    }
  /** The last chunk of a snapshot was sent. */
  | {
      readonly type: 'snapshotSent'
      readonly slot: Slot
      readonly to: number
      readonly startedAt: number
      readonly chunks: number
      /** The number of keys; absent if the store was copied as a file. */
      readonly keys?: number
      readonly bytes: number
    }
  | {
      readonly type: 'snapshotInstalled'
      readonly slot: Slot
      readonly replica: number
      readonly startedAt: number
      readonly chunks: number
      /** The number of keys; absent if the store was copied as a file. */
      readonly keys?: number
      readonly bytes: number
    }
  | {
      readonly type: 'readsConfirmed'
      readonly count: number
      readonly waitMicros: number
      /** `voucher`: by a quorum, but without a round (voucher.ts). */
      readonly path: 'quorum' | 'lease' | 'voucher'
    }
  | { readonly type: 'trimmed'; readonly below: Slot }

declare module '../base/contract.ts' {
  interface Events {
    readonly paxos: PaxosEvent
  }
}
