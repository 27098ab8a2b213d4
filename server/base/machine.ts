// What stands on top of a group's log: a deterministic state machine. It changes its state only in
// `apply`, which every replica calls with the same commands in the same order; all else only reads,
// asks for proposals, and sends messages. server/replica/replica.ts joins it to a Paxos peer.

import type { ByteReader } from './bytes.ts'
import type { Address, Event, Message, Messages, Now, Sender, Slot } from './contract.ts'
import type { Ownership } from './ownership.ts'
import type { Part, PartAsked } from './part.ts'
import type { Rules } from './rules.ts'
import type { Store, StoreReader, StoreTransaction } from './store.ts'

/** Outcomes that come from the log and not from the state machine. */
export type GroupReply =
  /** Definite: nothing was proposed here. `leader` is a replica id, null when unknown. */
  | { readonly type: 'notLeader'; readonly leader: number | null }
  /** Definite: too much is waiting here. */
  | { readonly type: 'overloaded' }
  /** Indefinite: proposed, and the leadership was lost before it was seen applied. */
  | { readonly type: 'unknown' }

/** Whether a proposal or a read was taken on. */
export type Taken = 'taken' | 'notLeader' | 'overloaded'

/** Of a group's disks. `draining`: full, but writes that were admitted earlier are not all applied yet. */
export type Space = 'free' | 'draining' | 'full'

/** What a member of the group said of rules: base/rules.ts. */
export type MemberRules = {
  readonly replica: number
  /** The newest that it knows; null: it is silent, or of the first release. */
  readonly knows: number | null
  /** No build starts on its log that does not know these. */
  readonly marked: number
}

/** Which rules a group goes by, and how it comes to newer ones: replica/group-rules.ts. */
export interface RulesView {
  /** Of the next slot. */
  readonly current: Rules
  /** The number of the newest that this build knows. */
  readonly newest: number
  /** Replicas, of any group, that were given up: newer rules do not wait for them. */
  readonly without: readonly Address[]
  /** As the leader knows them. */
  members(): readonly MemberRules[]
  /** Takes up these as soon as all members can. Another leader goes on with what is begun. */
  change(wanted: { readonly rules: number; readonly without: readonly Address[] }): void
}

export interface MachineContext<Reply> {
  readonly now: Now
  readonly self: Address
  readonly isLeader: boolean
  /** The replica believed to lead, null when unknown. */
  readonly leader: number | null
  /** µs since a leader was last heard, 0 on the leader. */
  readonly leaderSilentMicros: number
  /** It leads, and a follower is so far behind that it may soon need a snapshot. */
  readonly hasStraggler: boolean
  /** For how long followers have of late taken to accept a slot, µs; 0: it does not lead, or none has yet. */
  readonly answerMicros: number
  /** Always `free` on a follower. It is not replicated: `apply` must not depend on it. */
  readonly space: Space
  readonly store: Store
  readonly rules: RulesView
  /** Of the group's data: another one once all its disks were emptied. Null while it forms. */
  readonly life: string | null
  /**
   * Puts a command into the log's queue (leader only). With a waiter, a request's id, the reply
   * that `apply` returns here answers it; if it is never seen applied here: `unknown`.
   * `isUrgent`: it is proposed even during a pause.
   */
  propose(command: Uint8Array, waiter: number | null, isUrgent?: boolean): Taken
  /** During a pause, new commands wait, in order. The machine must end it in `onLeadership`. */
  pauseProposals(isPaused: boolean): void
  /**
   * Answers with what `read(request)` of the machine says, once a quorum confirmed this leader after
   * this call. `count`: how many keys it reads, if not one.
   */
  read(id: number, request: unknown, count?: number): Taken
  /** Answers a request of this replica's own clients; each id once. */
  reply(id: number, reply: Reply | GroupReply): void
  send(to: readonly Address[], message: Message): void
  event(event: Event): void
}

/** Where in the log a command stands, the wall time that its leader logged with it, and what it goes by. */
export type Applied = { readonly slot: Slot; readonly wallMs: number; readonly rules: Rules }

/** Handled by the transport, Paxos or the replica. A machine's `onMessage` must name every other. */
export type LowerLayerMessage = Messages[Extract<
  keyof Messages,
  'votes' | 'paxos' | 'compare' | 'rules' | 'disk'
>]

export interface Machine<Request, Reply> {
  /** Loads what it holds in memory from the store: at the start, and after a snapshot came in. */
  load(store: StoreReader): void
  onRequest(id: number, request: Request, context: MachineContext<Reply>): void
  /** The refusal with which `onRequest` would send the request elsewhere; null: ask it. Changes nothing. */
  redirect?(request: Request, context: MachineContext<Reply>): Reply | null
  /** The state includes all that was decided before the read was asked for. */
  read(request: unknown, context: MachineContext<Reply>): Reply
  /** A confirmed read is about to get `reply`. True: the machine responds itself instead, now or later. */
  defersRead?(id: number, request: unknown, reply: Reply, context: MachineContext<Reply>): boolean
  /**
   * Runs one decided command, which is all that the reader has. Must depend on nothing but the command, `applied` and the state.
   * Returns what to answer to its waiter, if it has one here.
   */
  apply(
    command: ByteReader,
    applied: Applied,
    transaction: StoreTransaction,
    context: MachineContext<Reply>,
  ): Reply | null
  /** Whether a forced recovery omits this command if it is not known to be decided. `version`: of the cluster. */
  omitsUndecided?(command: Uint8Array, version: number): boolean
  /** The state is wanted as a whole: what `apply` changed in memory alone goes in. */
  finish?(transaction: StoreTransaction): void
  /**
   * A part of the state, as a number; the same on all replicas that have applied the same slots,
   * however these were cut into transactions.
   */
  partOf(transaction: StoreTransaction, asked: PartAsked): Part
  /** After the transaction of `apply`s ended: time to send what follows from them. */
  onApplied(context: MachineContext<Reply>): void
  /** A message that is not Paxos's own. */
  onMessage(from: Sender, message: Message, context: MachineContext<Reply>): void
  /** This replica became its group's leader and has applied all earlier slots, or ceased to be. */
  onLeadership(context: MachineContext<Reply>): void
  onTick(context: MachineContext<Reply>): void
  /** When it wants `onTick`, µs of the monotonic clock; Infinity for not at all. */
  wakeAt(): number
  /** Ids of the replicas that are to vote; null or left out: nobody has said so, and members stay as they are. */
  replicas?(): readonly number[] | null
  /** Base URL of a replica of another group, as far as known; null otherwise. */
  urlOf(address: Address): string | null
  /** For the audit; null while it has no configuration or refuses all requests. */
  ownership?(rules: Rules): Ownership | null
  /** Its part of `/v1/status`: plain JSON, small. */
  status(): Readonly<Record<string, unknown>>
}
