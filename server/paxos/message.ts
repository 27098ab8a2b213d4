// Everything that replicas of one group say to each other. A message is declared here and nowhere else:
// its type, what is checked when it arrives, and what may answer it follow from its line. Messages are
// plain data; values are bytes. Each reply repeats what it answers (ballot, slot, …), so a late or
// doubled one is known as such. § refers to Lamport, Paxos Made Simple.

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

/** One life of one replica, as the group's log knows it. */
export type Member = { readonly replica: number; readonly incarnation: string }

/**
 * A group's voters; `id` names the first meeting of the first of them. `number`: of changes since then
 * (members.ts); missing: none.
 */
export type Formation = {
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

/** Slot 0 asks for any snapshot; otherwise for the rest, after `cursor`, of the one at `slot`. */
type SnapshotFetch = {
  readonly slot: Slot
  readonly cursor: ByteString
  readonly takesPacked?: boolean
}

type SnapshotChunk = {
  readonly slot: Slot
  /** The cursor it answers. */
  readonly after: ByteString
  readonly entries: readonly StoreEntry[]
  readonly isLast: boolean
  /** Of keys and values: damage on the way is not installed. */
  readonly checksum: number
  /** In the place of `entries`: chunk.ts. */
  readonly packed?: Uint8Array
}

/** Entries without a value are a few dozen bytes: no list can be longer than this. */
const ENTRIES_MAX = MESSAGE_BYTES_MAX / 16
const SLOTS_MAX = LOG_RETAINED_SLOTS + BATCH_OPS_MAX
const MEMBERS_MAX = 100

const slot = uint
/** One life of a data directory. Empty in the ballot that is below all others. */
const incarnation = text(64, /^[0-9a-f]*$/)
const ballot = object<Ballot>({ round: uint, replica: uint, incarnation })
const member = object<Member>({ replica: uint, incarnation })
const formation = object<Formation>({
  id: text(200),
  members: list(member, MEMBERS_MAX),
  number: optional(uint),
})
const accepted = object<AcceptedEntry>({ slot, ballot, value: bytes })
const decidedEntry = object<DecidedEntry>({ slot, value: bytes })
export const storeKey = byteString(STORE_KEY_BYTES_MAX)
export const storeEntries = list<StoreEntry>(pair(storeKey, bytes), ENTRIES_MAX)

export const PAXOS_MESSAGES = {
  // Forming the group: incarnations are exchanged before anyone votes.
  hello: message({ formation: nullable(formation) }, ['helloReply']),
  helloReply: message({ formation: nullable(formation) }),

  // Would you promise this ballot? Changes nothing; keeps a cut-off replica from disturbing a leader.
  preVote: message({ ballot, decided: slot }, ['preVoteReply']),
  preVoteReply: message({ ballot, isGranted: flag, promised: ballot, decided: slot }),

  // Phase 1 (§2.2) for all slots from `from` on.
  prepare: message({ ballot, from: slot }, ['promise', 'reject']),
  promise: message({
    ballot,
    from: slot,
    accepted: list(accepted, SLOTS_MAX),
    /** Of the entries, those up to here are known to be decided. */
    decided: slot,
  }),

  // Phase 2 (§2.2).
  accept: message(
    {
      ballot,
      slot,
      value: bytes,
      decided: slot,
      /** The newest read confirmation asked for, 0 for none. */
      confirm: uint,
      /** The leader's clock at sending, µs, returned as it came: leases count from the sending. */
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
    /** From receipt to durable record, and until this left, µs of the acceptor's clock. */
    durableMicros: uint,
    answeredMicros: uint,
  }),

  // The leader lives; up to `decided` all is decided.
  heartbeat: message({ ballot, decided: slot, confirm: uint, sentAt: uint }, [
    'heartbeatReply',
    'reject',
  ]),
  heartbeatReply: message({ ballot, confirm: uint, sentAt: uint, decided: slot, applied: slot }),

  // A higher ballot was promised, a lease still holds, or the asker lags behind this one's log.
  reject: message({
    phase: oneOf('prepare', 'accept', 'heartbeat'),
    /** Of the accept; 0 otherwise. */
    slot,
    ballot,
    promised: ballot,
    reason: oneOf('ballot', 'lease', 'behind'),
    decided: slot,
  }),

  // The leader gives up its lease and its leadership, and asks the receivers to take over at once.
  handOver: message<{ ballot: Ballot; to?: number }>({ ballot, to: optional(uint) }),

  // Catch-up of decided slots, then of a snapshot of the store.
  fetch: message({ from: slot }, ['entries']),
  entries: message({
    from: slot,
    entries: list(decidedEntry, SLOTS_MAX),
    /** The lowest slot that the sender can still give; above `from`, a snapshot is needed. */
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
