// The interface of the deterministic state machine on top of a group's log. The replicated state
// changes only in `apply`, which every replica calls with the same commands in the same order. The
// other methods read, propose and send messages. replica/replica.ts connects a machine to Paxos.
// Below `FLOOR_VERSION` a machine only applies the log as a follower: it gets no request, message
// or tick.

import type { ByteReader } from './bytes.ts'
import type { Address, Event, Message, Messages, Now, Sender, Slot, Voucher } from './contract.ts'
import type { Ownership } from './ownership.ts'
import type { Pacer } from './pacer.ts'
import type { Part, PartAsked } from './part.ts'
import type { Rules } from './rules.ts'
import { described, nullable, object, uint, type ValueOf } from './schema.ts'
import type { Store, StoreReader, StoreTransaction } from './store.ts'

/** Outcomes that come from the log and not from the state machine. */
export type GroupReply =
  /** The request had no effect, since this replica does not lead. `leader` is null if unknown. */
  | { readonly type: 'notLeader'; readonly leader: number | null }
  /** The request had no effect, since too many requests are queued here. */
  | { readonly type: 'overloaded' }
  /**
   * The request was proposed, but leadership was lost before it was applied. It may still take
   * effect.
   */
  | { readonly type: 'unknown' }

/** Whether a proposal or a read was accepted into its queue. */
export type Taken = 'taken' | 'notLeader' | 'overloaded'

/**
 * The state of a group's disks. `draining` means full, with earlier admitted writes still
 * unapplied.
 */
export type Space = 'free' | 'draining' | 'full'

/** The cluster versions that a member of the group has reported (rules.ts). */
export const memberVersions = object({
  replica: uint,
  /** The newest version that it supports. */
  knows: described(nullable(uint), 'null: it is unreachable, or runs the first release'),
  marked: described(uint, 'cluster version that a release must support to open its data'),
})
export type MemberRules = ValueOf<typeof memberVersions>

export type WantedRules = {
  readonly rules: number
  readonly without: readonly Address[]
  /** A group without data needs only a majority, since no member has anything to roll back to. */
  readonly isNewGroup?: boolean
}

/** A group's cluster version, and the means to raise it (replica/group-rules.ts). */
export interface RulesView {
  /** The version that applies to the next slot. */
  readonly current: Rules
  /** The newest version that this release supports. */
  readonly newest: number
  /**
   * Replicas of any group that the operator has excluded, so that an upgrade does not wait for
   * them.
   */
  readonly without: readonly Address[]
  /** The members' versions, as the leader knows them. */
  members(): readonly MemberRules[]
  /**
   * Starts an upgrade, which happens once all members support the version. A later leader continues
   * it.
   */
  change(wanted: WantedRules): void
}

export interface MachineContext<Reply> {
  readonly now: Now
  readonly self: Address
  readonly isLeader: boolean
  /** The replica believed to lead, null when unknown. */
  readonly leader: number | null
  /** µs since a leader was last heard, 0 on the leader. */
  readonly leaderSilentMicros: number
  /**
   * Whether this replica leads, and a follower is so far behind that it may soon need a snapshot.
   */
  readonly hasStraggler: boolean
  /**
   * The smoothed time that followers take to accept a slot, in µs. It is 0 on a follower, and
   * before the first response.
   */
  readonly answerMicros: number
  /**
   * Whether the group has disk space; always `free` on a follower. This is not replicated, so
   * `apply` must not depend on it.
   */
  readonly space: Space
  /** Whether a voter's disk is tight or full; false on a follower. It is not replicated either. */
  readonly hasTightDisk: boolean
  /** Whether no reachable majority has a disk that is not tight. Likewise only on the leader. */
  readonly isShortOfSpace: boolean
  /** The host's pacer of bulk work. It is not replicated, so `apply` must not depend on it. */
  readonly pacer: Pacer
  readonly store: Store
  readonly rules: RulesView
  /**
   * The id of the group's log, which changes if all its disks are emptied or after a forced
   * recovery. Null while the group bootstraps.
   */
  readonly life: string | null
  /**
   * Queues a command for the log, on the leader only. `waiter` is the id of a request, which gets
   * the reply that `apply` returns, or `unknown` if leadership is lost first. An urgent command is
   * proposed even while proposals are paused (`pauseProposals`).
   */
  propose(command: Uint8Array, waiter: number | null, isUrgent?: boolean): Taken
  /**
   * Pauses or resumes proposals. During a pause, new commands wait in order. The machine must end a
   * pause in `onLeadership`.
   */
  pauseProposals(isPaused: boolean): void
  /**
   * Queues a read. Once a quorum has confirmed this leader, request `id` gets the result of the
   * machine's `read(request)`. `count` is the number of keys read; default 1. `voucher` must have
   * come with this request.
   */
  read(id: number, request: unknown, count?: number, voucher?: Voucher): Taken
  /** Tells the pacer how long this request of a client queues, beyond its `rounds` of Paxos. */
  timeRequest(id: number, rounds: number): void
  /** Replies to a local request, once per id. */
  reply(id: number, reply: Reply | GroupReply): void
  send(to: readonly Address[], message: Message): void
  event(event: Event): void
}

/**
 * The context of a command: its slot, the wall time that its leader logged, and its cluster
 * version.
 */
export type Applied = { readonly slot: Slot; readonly wallMs: number; readonly rules: Rules }

/**
 * The messages that the runtime, the transport, Paxos or the replica handle. A machine's
 * `onMessage` must have a case for every other message.
 */
export type LowerLayerMessage = Messages[Extract<
  keyof Messages,
  'votes' | 'paxos' | 'compare' | 'rules' | 'disk' | 'balancer'
>]

export interface Machine<Request, Reply> {
  /** Loads the in-memory state from the store, at startup and after a snapshot is installed. */
  load(store: StoreReader): void
  /** `tokenName` may decide whether a request is admitted, but never what its command does. */
  onRequest(id: number, request: Request, context: MachineContext<Reply>, tokenName?: string): void
  /**
   * The redirect that `onRequest` would reply with, or null if the request must be submitted.
   * Changes nothing.
   */
  redirect?(request: Request, context: MachineContext<Reply>): Reply | null
  /** Adds the result of `issue` to a request that can carry a voucher. Returns others unchanged. */
  withVoucher?(request: Request, issue: () => Voucher | null): Request
  /** Runs a confirmed read. The state includes everything decided before the read arrived. */
  read(request: unknown, context: MachineContext<Reply>): Reply
  /**
   * Called before a confirmed read gets `reply`. If it returns true, that reply is not sent, and
   * the machine responds itself, now or later.
   */
  defersRead?(id: number, request: unknown, reply: Reply, context: MachineContext<Reply>): boolean
  /**
   * Applies one decided command; the reader `command` ends where the command does. The result must
   * depend only on the command, `applied` and the state. Returns the reply for the command's
   * waiter, if there is one. `waiter` is that request's id, for telemetry only.
   */
  apply(
    command: ByteReader,
    applied: Applied,
    transaction: StoreTransaction,
    context: MachineContext<Reply>,
    waiter?: number | null,
  ): Reply | null
  /**
   * The work of the commands since the last call, as a number of further commands. It decides only
   * how many slots one step applies.
   */
  takeExtraCommands?(): number
  /** Whether a forced recovery omits this command if it is not known to be decided. */
  omitsUndecided?(command: Uint8Array): boolean
  /**
   * Writes the changes that `apply` has kept in memory, before the whole store is scanned or
   * flushed.
   */
  finish?(transaction: StoreTransaction): void
  /**
   * The checksum of one chunk of the state. It is equal on all replicas that have applied the same
   * slots, however those were grouped into transactions.
   */
  partOf(transaction: StoreTransaction, asked: PartAsked): Part
  /**
   * Called after a transaction of `apply` calls, to send the messages that follow from them. `slot`
   * is the last applied one, which may have had no command.
   */
  onApplied(context: MachineContext<Reply>, slot: Slot): void
  /** Handles a message that is not part of Paxos. */
  onMessage(from: Sender, message: Message, context: MachineContext<Reply>): void
  /**
   * Called when this replica has become leader and applied all earlier slots, and when it stops
   * leading.
   */
  onLeadership(context: MachineContext<Reply>): void
  onTick(context: MachineContext<Reply>): void
  /** The time of the next `onTick`, in µs of the monotonic clock; Infinity for never. */
  wakeAt(): number
  /**
   * The ids of the replicas that should vote. With null, or without this method, the membership
   * stays as it is.
   */
  replicas?(): readonly number[] | null
  /**
   * By replica id, the machine on which a learner must run to be promoted; '' for a seat outside
   * the agents' control. With null, or without this method, any learner may be promoted.
   */
  seats?(): readonly string[] | null
  /** Base URL of a replica of another group, as far as known; null otherwise. */
  urlOf(address: Address): string | null
  /**
   * The shards that this group serves, for the audit. Null while the machine has no configuration
   * or refuses all requests.
   */
  ownership?(): Ownership | null
  /** The machine's part of `/v1/status`, as a small JSON object. */
  status(): Readonly<Record<string, unknown>>
}
