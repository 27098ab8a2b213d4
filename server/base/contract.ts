// The contract between a replica's pure core and its driver (node/driver.ts, or the simulation). The
// core has one call, `step`, which takes inputs and returns effects. The driver supplies time and
// does all I/O, and performs an Output in this order:
//
//   records  are appended to the log in order. A `durable` input reports them synced.
//   sends    may leave at once. The core withholds promises and acceptances until their
//            record is durable.
//   replies  answer local requests, each request id exactly once.
//   events   feed metrics, traces and logs. The protocol never depends on them.
//
// A step has already changed the store when it returns. A `flushed` input reports the store
// durable.

import type { ReplicaStatus } from './status.ts'

/**
 * The registries of messages, events and log records. Each layer adds its own union with `declare
 * module`, so that `base` imports none of them.
 */
// biome-ignore lint/suspicious/noEmptyInterface: the layers extend it.
export interface Messages {}
// biome-ignore lint/suspicious/noEmptyInterface: the layers extend it.
export interface Events {}
// biome-ignore lint/suspicious/noEmptyInterface: Paxos extends it.
export interface Records {}

export type Message = Messages[keyof Messages]
export type Event = Events[keyof Events]
/** A record of the write-ahead log. */
export type AnyRecord = Records[keyof Records]

/** A position in a group's log, from 1. */
export type Slot = number

/** A replica anywhere in the cluster. Group 0 is the shardmaster group. */
export type Address = { readonly gid: number; readonly replica: number }

/** The sender of a message: its address and the incarnation of its data directory. */
export type Sender = Address & { readonly incarnation: string }

/**
 * The current time. `micros` is monotonic, in whole µs, and drives all decisions. `wallMs` is in
 * whole ms since 1970, and is used for timestamps.
 */
export type Now = { readonly micros: number; readonly wallMs: number }

/** The ballot that a voter had promised when it forwarded a read (paxos/voucher.ts). */
export type Voucher = {
  readonly voter: Omit<Sender, 'gid'>
  readonly promised: Omit<Sender, 'gid'> & { readonly round: number }
}

export type Input<Request> =
  | { readonly type: 'message'; readonly from: Sender; readonly message: Message }
  | {
      readonly type: 'request'
      readonly id: number
      readonly request: Request
      readonly tokenName?: string | undefined
    }
  /**
   * All records up to number `upTo`, counted from 1 since this core started, became durable at time
   * `at` (µs).
   */
  | { readonly type: 'durable'; readonly upTo: number; readonly at?: number }
  /** The store is durable up to this slot, so the log may be trimmed up to it. */
  | { readonly type: 'flushed'; readonly slot: Slot }
  /** The disk's level has changed. A new core assumes that it has space. */
  | ({ readonly type: 'disk' } & DiskLevel)
  /** Time has passed. The driver sends this input when the last output's `wakeAt` is reached. */
  /** `stalledMicros`: how long after its time the tick comes, because the process did not run. */
  | { readonly type: 'tick'; readonly stalledMicros?: number }
  /** Transfer leadership, to the replica `to` if given. */
  | { readonly type: 'handOver'; readonly to?: number | undefined }
  /**
   * A replica is copying the store's file, or has finished (`copied`). The log is retained for it,
   * as for a snapshot.
   */
  | { readonly type: 'lent'; readonly replica: number; readonly copied?: Copied }
  | LogRead
  | StoreCopied

/** The retained values that were read for a peer (catch-up-io.ts); none if they are lost. */
export type LogRead = {
  readonly type: 'logRead'
  readonly replica: number
  readonly from: Slot
  readonly values: readonly Uint8Array[]
}

/** A peer's store file on its way to this replica. */
export interface StoreCopy {
  /** Null until a donor has agreed. */
  readonly progress: {
    readonly from: number
    readonly bytes: number
    readonly total: number
  } | null
  /** Ends the copy and deletes it. */
  abort(): void
}

/** A copy has ended. `store` is null if it has failed. */
export type StoreCopied = {
  readonly type: 'storeCopied'
  readonly copy: StoreCopy
  readonly store: CopiedStore | null
}

/** A peer's store as of `slot`. A release must support cluster version `rules` to open it. */
export type CopiedStore = CopiedFrom & {
  readonly slot: Slot
  readonly rules: number
  /** Makes it this replica's store, atomically and durably. */
  commit(): void
}

/** Statistics of a copy of a store's file between replicas; `startedAt` is in µs. */
export type Copied = { readonly startedAt: number; readonly chunks: number; readonly bytes: number }
/**
 * The receiver's record of a copy. `from` is the replica that was copied, and `decided` its last
 * decided slot when the copy ended.
 */
export type CopiedFrom = Copied & { readonly from: number; readonly decided: Slot }

export type Send = { readonly to: readonly Address[]; readonly message: Message }

export type Output<Reply> = {
  readonly records: readonly AnyRecord[]
  readonly sends: readonly Send[]
  readonly replies: readonly { readonly id: number; readonly reply: Reply }[]
  readonly events: readonly Event[]
  /** The log may forget the slots below this one (0: nothing new). */
  readonly trimBelow: Slot
  /** When the core needs its next `tick` input, in µs of the monotonic clock. */
  readonly wakeAt: number
  /** Whether a peer waits for these records. If so, the driver writes them before other work. */
  readonly isAwaited: boolean
  /**
   * Whether the core is waiting for the next `durable` input. If not, the driver may delay that input
   * until it has another one to deliver.
   */
  readonly isDurableAwaited: boolean
  /**
   * Decided slots remain unapplied, so that messages could leave first. Another step must follow,
   * even without inputs.
   */
  readonly hasMore: boolean
  /**
   * A batch is waiting for more commands, or decided slots for their turn to be applied. A step must
   * follow in the next event-loop turn, even without inputs.
   */
  readonly isGathering: boolean
  /**
   * Set while this replica leads but hears no quorum. The driver gives this reply to all pending
   * requests, and ignores their later replies.
   */
  readonly cutOffReply?: Reply | undefined
}

/**
 * When the oldest undecided command and the oldest unconfirmed read were queued, in µs; Infinity if
 * there is none.
 */
export type Backlog = { readonly writesSince: number; readonly readsSince: number }

/** The core of a shardkv or shardmaster replica. */
export interface Replica<Request, Reply> {
  step(now: Now, inputs: readonly Input<Request>[]): Output<Reply>
  /**
   * Returns a redirect if the request belongs elsewhere. Called between steps: see
   * `Backend.redirect`.
   */
  redirect?(request: Request): Reply | null
  /** Called between steps: see `Backend.vouchFor`. */
  vouchFor?(request: Request): Request
  /**
   * Applies a slice of the log that was found at startup. The driver calls this before the first
   * step, until it returns `done`. `paused` means that the store is backlogged.
   */
  replay?(): 'done' | 'more' | 'paused'
  backlog(): Backlog
  status(now: Now): ReplicaStatus
  /**
   * The cluster version that a release must support to run on this log. Peers that do not support
   * it are rejected.
   */
  readonly marked: number
  /**
   * The records that begin a new log segment (promise, membership), so that older segments can be
   * deleted.
   */
  durableState(): readonly AnyRecord[]
  /** Base URL of a replica of another group, as far as its state machine knows it. */
  urlOf(address: Address): string | null
}

/** A full disk is down to its reserve, and a tight one to twice that. Full implies tight. */
export type DiskLevel = { readonly isFull: boolean; readonly isTight?: boolean }
