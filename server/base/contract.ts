// What a replica's core is to the world: one call that takes inputs and returns what is to be done.
// No clock, chance, timer or I/O in it; the shell (node/host.ts) or the simulation does all that.
//
// The order of an Output, and what the shell owes for it:
//   records  are appended to the log in this order, as one unit; `durable` comes back as an input.
//   sends    may leave at once. What claims something (a promise, an accepted) is put here by the
//            core only after it was told that the record behind it is durable.
//   replies  answer this replica's own waiters; each request id is answered exactly once.
//   events   say what happened, for metrics and traces; nothing depends on them.
// The store has been changed by the time a step returns; it is told to be durable by `flushed`.

/**
 * What replicas say to each other, and what they tell about themselves. This floor knows none of it: each
 * part adds its own unions where it declares them (`declare module`), under a name that it chooses.
 */
// biome-ignore lint/suspicious/noEmptyInterface: the parts fill it.
export interface Messages {}
// biome-ignore lint/suspicious/noEmptyInterface: the parts fill it.
export interface Events {}
// biome-ignore lint/suspicious/noEmptyInterface: what agrees on the log fills it.
export interface Records {}

export type Message = Messages[keyof Messages]
export type Event = Events[keyof Events]
/** What is kept in the write-ahead log. */
export type AnyRecord = Records[keyof Records]

/** A position in a group's log, from 1. */
export type Slot = number

/** A replica anywhere in the cluster. Group 0 is the shardmaster group. */
export type Address = { readonly gid: number; readonly replica: number }

/** Who sent a message: its address and its life (see Ballot). */
export type Sender = Address & { readonly incarnation: string }

/** Monotonic time in whole µs for all decisions; wall time in whole ms since 1970 for the record. */
export type Now = { readonly micros: number; readonly wallMs: number }

export type Input<Request> =
  | { readonly type: 'message'; readonly from: Sender; readonly message: Message }
  | { readonly type: 'request'; readonly id: number; readonly request: Request }
  /**
   * All records up to number `upTo` (counted from 1 since this core was made) are durable, since
   * `at` if that is known, µs.
   */
  | { readonly type: 'durable'; readonly upTo: number; readonly at?: number }
  /** The store is durable up to this slot: the log may be cut behind it. */
  | { readonly type: 'flushed'; readonly slot: Slot }
  /** The disk is down to its reserve, or has space again. A new core assumes that it has space. */
  | { readonly type: 'disk'; readonly isFull: boolean }
  /** Time has passed; comes at `wakeAt` at the latest. */
  | { readonly type: 'tick' }
  /** The process is about to stop: give the leadership away. */
  | { readonly type: 'handOver'; readonly to?: number | undefined }
  /** That replica copies the store's file, or has: the log from here on is kept, as behind a snapshot. */
  | { readonly type: 'lent'; readonly replica: number; readonly copied?: Copied }

/** How a store's file went from one replica to another; `startedAt` in µs. */
export type Copied = { readonly startedAt: number; readonly chunks: number; readonly bytes: number }
/** `decided`: how far the log went there in the end. */
export type CopiedFrom = Copied & { readonly from: number; readonly decided: Slot }

export type Send = { readonly to: readonly Address[]; readonly message: Message }

export type Output<Reply> = {
  readonly records: readonly AnyRecord[]
  readonly sends: readonly Send[]
  readonly replies: readonly { readonly id: number; readonly reply: Reply }[]
  readonly events: readonly Event[]
  /** The log may forget the slots below this one (0: nothing new). */
  readonly trimBelow: Slot
  /** A `tick` is wanted at this time of the monotonic clock, in µs. */
  readonly wakeAt: number
  /** Others wait for these records: they are written before anything else is done. */
  readonly isAwaited: boolean
  /** Something follows from the next `durable`; otherwise it may come along with another input. */
  readonly isDurableAwaited: boolean
  /** Decided slots were left for the next step, which is to come (without inputs, if there are
   * none) when this has been performed: what others wait for leaves before one's own applying. */
  readonly hasMore: boolean
  /** Commands wait for others that are about to come: a step is to follow in the next turn of the event
   * loop, with what that brings, or with nothing. */
  readonly isGathering: boolean
}

/** A replica's core, of either kind. */
export interface Replica<Request, Reply> {
  step(now: Now, inputs: readonly Input<Request>[]): Output<Reply>
  /** Between steps: where the request belongs, if not here. See `Backend.redirect`. */
  redirect?(request: Request): Reply | null
  status(now: Now): ReplicaStatus
  /** The rules that may come to hold here: who does not know them must not be spoken with any more. */
  readonly marked: number
  /** Records with which a new log segment begins, so that older ones can go: promise, formation. */
  durableState(): readonly AnyRecord[]
  /** Base URL of a replica of another group, as far as its state machine knows it. */
  urlOf(address: Address): string | null
}

/** The Paxos side of `/v1/status`. */
export type ReplicaStatus = {
  readonly gid: number
  readonly replica: number
  readonly incarnation: string
  /** `stranger`: its incarnation is not among the group's members; it learns, and does not vote. */
  readonly role: 'forming' | 'stranger' | 'follower' | 'candidate' | 'leader'
  readonly leader: number | null
  /** µs since a leader was last heard, 0 on the leader itself; null: none was, or it left. */
  readonly leaderSilentMicros: number | null
  readonly ballot: string
  /** Names the group's log, and so its instances' traces; null before the replicas first met. */
  readonly formation: string | null
  /** By which the next slot is applied, and the newest that this release knows: base/rules.ts. */
  readonly rules: { readonly current: number; readonly newest: number }
  readonly slots: {
    readonly first: Slot
    readonly decided: Slot
    readonly applied: Slot
    readonly durable: Slot
  }
  readonly members: readonly {
    readonly replica: number
    readonly incarnation: string
    /** On the leader: slots decided but not yet applied there, and µs since its last answer. */
    readonly lagSlots: number | null
    readonly silentMicros: number | null
  }[]
  /** It was led, and had all that is decided, within the last election's time. */
  readonly isReady: boolean
  readonly log: { readonly entries: number; readonly bytes: number; readonly inFlight: number }
  /** While it fetches the whole state of another replica: what has come of that, and of how much if known. */
  readonly snapshot?: { readonly from: number; readonly bytes: number; readonly total?: number }
  /** What waits on the leader: commands for a slot, reads for a confirmation. */
  readonly waiting: { readonly commands: number; readonly reads: number }
  /** Set on a leader that refuses writes because too many of its group's disks are full. */
  readonly isGroupFull?: boolean
  /** The state machine's part. */
  readonly machine: Readonly<Record<string, unknown>>
}
