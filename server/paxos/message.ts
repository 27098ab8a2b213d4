// The Paxos messages between the replicas of a group. Each declaration yields the message's type,
// its validation on arrival, and the replies that it allows. A reply repeats the ballot or slot of
// its request, so that late and duplicate replies can be recognized. § refers to Lamport, Paxos
// Made Simple.

import type { ByteString } from '../base/bytes.ts'
import type { Message, Slot } from '../base/contract.ts'
import {
  BATCH_OPS_MAX,
  LOG_RETAINED_SLOTS,
  MESSAGE_BYTES_MAX,
  STORE_KEY_BYTES_MAX,
} from '../base/limits.ts'
import {
  byteString,
  bytes,
  flag,
  list,
  type MessageOf,
  message,
  nullable,
  object,
  oneOf,
  optional,
  pair,
  text,
  uint,
  uint32,
} from '../base/schema.ts'
import type { StoreEntry } from '../base/store.ts'
import type { Ballot } from './ballot.ts'

export type { Slot }

/** One incarnation of a replica. */
export type Member = { readonly replica: number; readonly incarnation: string }

/**
 * A group's voters; called `formation` in messages, records and events. `id` identifies the group's
 * log, and changes only in a forced recovery. `number` counts the membership changes since
 * bootstrap (members.ts), and is absent before the first.
 */
export type Membership = {
  readonly id: string
  readonly members: readonly Member[]
  readonly number?: number
}

/** What an acceptor holds in a slot. An empty value is a noop. */
export type AcceptedEntry = {
  readonly slot: Slot
  readonly ballot: Ballot
  readonly value: Uint8Array
}

export type DecidedEntry = { readonly slot: Slot; readonly value: Uint8Array }

type Hello = {
  readonly formation: Membership | null
  /** The sender belongs to an existing group, and must not be counted for a bootstrap. */
  readonly isLearner?: boolean
}

type HeartbeatReply = {
  readonly ballot: Ballot
  readonly confirm: number
  readonly sentAt: number
  readonly decided: Slot
  readonly applied: Slot
  /** The id of the sender's machine. Sent only by a learner that runs under an agent. */
  readonly machine?: string
}

/**
 * Requests the keys after `cursor` in the snapshot taken at `slot`. Slot 0 requests the start of
 * any snapshot.
 */
type SnapshotFetch = {
  readonly slot: Slot
  readonly cursor: ByteString
  /** Whether the sender understands the packed encoding of a chunk (chunk.ts). */
  readonly takesPacked?: boolean
}

type SnapshotChunk = {
  readonly slot: Slot
  /** The cursor of the request that this chunk answers. */
  readonly after: ByteString
  readonly entries: readonly StoreEntry[]
  readonly isLast: boolean
  /** A checksum of the keys and values, so that a corrupted chunk is never installed. */
  readonly checksum: number
  /** Replaces `entries` if the request set `takesPacked`: see chunk.ts. */
  readonly packed?: Uint8Array
}

/** Every entry takes more than 16 bytes, so no message can hold more than this many. */
const ENTRIES_MAX = MESSAGE_BYTES_MAX / 16
const SLOTS_MAX = LOG_RETAINED_SLOTS + BATCH_OPS_MAX
const MEMBERS_MAX = 100

const slot = uint
/** Identifies a data directory since its creation. Empty in `ZERO_BALLOT`. */
const incarnation = text(64, /^[0-9a-f]*$/)
const ballot = object<Ballot>({ round: uint, replica: uint, incarnation })
const member = object<Member>({ replica: uint, incarnation })
const formation = object<Membership>({
  id: text(200),
  members: list(member, MEMBERS_MAX),
  number: optional(uint),
})
const accepted = object<AcceptedEntry>({ slot, ballot, value: bytes })
const decidedEntry = object<DecidedEntry>({ slot, value: bytes })
export const storeKey = byteString(STORE_KEY_BYTES_MAX)
export const storeEntries = list<StoreEntry>(pair(storeKey, bytes), ENTRIES_MAX)

export const PAXOS_MESSAGES = {
  // Bootstrap: replicas exchange incarnations before anyone votes. Later, `hello` is a ping.
  hello: message<Hello>({ formation: nullable(formation), isLearner: optional(flag) }, [
    'helloReply',
  ]),
  helloReply: message<Hello>({ formation: nullable(formation), isLearner: optional(flag) }),

  // Asks whether the receiver would promise this ballot. Changes no durable state.
  preVote: message({ ballot, decided: slot }, ['preVoteReply']),
  preVoteReply: message({ ballot, isGranted: flag, promised: ballot, decided: slot }),

  // Phase 1 (§2.2) for all slots from `from` on.
  prepare: message({ ballot, from: slot }, ['promise', 'reject']),
  promise: message({
    ballot,
    from: slot,
    accepted: list(accepted, SLOTS_MAX),
    /** The entries in `accepted` up to this slot are known to be decided. */
    decided: slot,
  }),

  // Phase 2 (§2.2).
  accept: message(
    {
      ballot,
      slot,
      value: bytes,
      decided: slot,
      /** The number of the leader's newest round of read confirmation (reads.ts); 0 for none. */
      confirm: uint,
      /** The leader's clock at sending, µs. The reply echoes it, since leases count from then. */
      sentAt: uint,
    },
    ['accepted', 'reject'],
  ),
  accepted: message({
    ballot,
    slot,
    confirm: uint,
    sentAt: uint,
    applied: slot,
    /** µs from receipt until the record was durable, and until this reply was sent. */
    durableMicros: uint,
    answeredMicros: uint,
  }),

  // The leader is alive, and all slots up to `decided` are decided.
  heartbeat: message({ ballot, decided: slot, confirm: uint, sentAt: uint }, [
    'heartbeatReply',
    'reject',
  ]),
  heartbeatReply: message<HeartbeatReply>({
    ballot,
    confirm: uint,
    sentAt: uint,
    decided: slot,
    applied: slot,
    machine: optional(text(16)),
  }),

  // Rejects a request: a higher ballot was promised, a lease still holds, or the candidate's log is
  // too far behind.
  reject: message({
    phase: oneOf('prepare', 'accept', 'heartbeat'),
    /** The slot of a rejected accept; 0 otherwise. */
    slot,
    ballot,
    promised: ballot,
    reason: oneOf('ballot', 'lease', 'behind'),
    decided: slot,
  }),

  // The leader gives up its lease and its leadership, and asks the receivers to take over at once.
  handOver: message<{ ballot: Ballot; to?: number }>({ ballot, to: optional(uint) }),

  // Catch-up: decided slots from the log, or else a snapshot of the store.
  fetch: message({ from: slot }, ['entries']),
  entries: message({
    from: slot,
    entries: list(decidedEntry, SLOTS_MAX),
    /** The sender's lowest untrimmed slot. If it is above `from`, a snapshot is needed. */
    first: slot,
    decided: slot,
  }),
  snapshotFetch: message<SnapshotFetch>({ slot, cursor: storeKey, takesPacked: optional(flag) }, [
    'snapshotChunk',
  ]),
  snapshotChunk: message<SnapshotChunk>({
    slot,
    after: storeKey,
    entries: storeEntries,
    isLast: flag,
    checksum: uint32,
    packed: optional(bytes),
  }),
}

export type PaxosMessage = MessageOf<typeof PAXOS_MESSAGES>

export function isPaxosMessage(message: Message): message is PaxosMessage {
  return Object.hasOwn(PAXOS_MESSAGES, message.type)
}

declare module '../base/contract.ts' {
  interface Messages {
    readonly paxos: PaxosMessage
  }
}
