// The requests that a snapshot read (reader.ts) makes of a group's leader, and the responses. None
// of them is logged, and any may be lost, repeated or late.

import type { ByteString } from '../../base/bytes.ts'
import { isRecord } from '../../base/json.ts'
import {
  ATOMIC_KEYS_MAX,
  KEY_BYTES_MAX,
  MESSAGE_TEXT_MAX,
  SNAPSHOT_PAUSE_MS_MAX,
} from '../../base/limits.ts'
import {
  byteString,
  bytes,
  flag,
  integer,
  list,
  nullable,
  object,
  optional,
  pair,
  type Schema,
  text,
  uint,
  union,
  variant,
} from '../../base/schema.ts'

/** The keys that a snapshot covers, whether they exist or not. */
export type Selection =
  /** From `from` up to but excluding `to` ('': no end), in one shard or in all. */
  | {
      readonly type: 'range'
      readonly from: ByteString
      readonly to: ByteString
      /** The client's prefix, which only decides whether a lock's queue is hidden. */
      readonly prefix: ByteString
      readonly shard: number | null
      readonly hasValues: boolean
    }
  /** Distinct keys, each with whether its value is wanted. */
  | { readonly type: 'keys'; readonly keys: readonly (readonly [ByteString, boolean])[] }

/** Version 0: the key is absent. */
export type SnapshotEntry = {
  readonly key: ByteString
  readonly version: number
  readonly value: Uint8Array
  readonly ttlMs?: number
}

/** The next shard to scan, and the key at which to start in it. */
export type ScanPosition = readonly [shard: number, from: ByteString]

/** How much of a group's state a reader has. */
export type Cursor = {
  /** Identifies the group's log. Slots of different epochs cannot be compared. */
  readonly epoch: string
  readonly slot: number
  /** Null once the scan is complete. */
  readonly scan: ScanPosition | null
}

export type Poll = {
  readonly op: 'poll'
  readonly selection: Selection
  /** The cursor of the last report; null at first. */
  readonly after: Cursor | null
  /** For how long to hold back writes of the selection; 0: not at all. Extends no running pause. */
  readonly pauseMs: number
}

export type SnapshotStep = Poll | { readonly op: 'close' }

export type SnapshotRequest = {
  readonly type: 'snapshot'
  readonly gid: number
  /** Unique to one read. */
  readonly reader: string
  readonly step: SnapshotStep
}

export function isSnapshotRequest(request: unknown): request is SnapshotRequest {
  return isRecord(request) && request.type === 'snapshot'
}

export type GroupShards = {
  readonly served: readonly number[]
  /** The served shards whose data was lost. */
  readonly lost: readonly number[]
  /** The groups with which this one is exchanging shards. */
  readonly peers: readonly number[]
}

export type Report = {
  readonly type: 'report'
  readonly cursor: Cursor
  /** Set if the group could not continue from `after`: the reader must discard what it has. */
  readonly restart: GroupShards | null
  /** The selected keys that have changed since `after`, and the next page of the scan. */
  readonly entries: readonly SnapshotEntry[]
  /** The transactions that have locked a selected key to write it, with their coordinator shard. */
  readonly locked: readonly (readonly [transaction: string, home: number])[]
  /** The two-phase commits decided here since `after`; on a restart, all unfinished ones. */
  readonly committed: readonly string[]
}

export type SnapshotResult = Report | { readonly type: 'tooLarge' } | { readonly type: 'closed' }
export type SnapshotReply = { readonly type: 'snapshot'; readonly result: SnapshotResult }

/** What an entry counts against SNAPSHOT_BYTES_MAX. */
export function entryBytes({ key, version, value }: SnapshotEntry): number {
  return version === 0 ? 0 : key.length + value.length
}

const key = byteString(KEY_BYTES_MAX)
/** A bound may be one byte longer than a key, to name the position just after that key. */
const bound = byteString(KEY_BYTES_MAX + 1)
const name = text(MESSAGE_TEXT_MAX)
/** A list that only the size of its message bounds. */
const many = <T>(inner: Schema<T>) => list(inner, Number.MAX_SAFE_INTEGER)
const cursor = object<Cursor>({ epoch: name, slot: uint, scan: nullable(pair(uint, bound)) })

const selection = union<Selection, 'type'>('type', {
  range: variant({ from: bound, to: bound, prefix: key, shard: nullable(uint), hasValues: flag }),
  keys: variant({ keys: list(pair(key, flag), ATOMIC_KEYS_MAX) }),
})

export const snapshotRequest = variant<Omit<SnapshotRequest, 'type'>>({
  gid: uint,
  reader: name,
  step: union<SnapshotStep, 'op'>('op', {
    poll: variant({
      selection,
      after: nullable(cursor),
      pauseMs: integer(0, SNAPSHOT_PAUSE_MS_MAX),
    }),
    close: variant({}),
  }),
})

export const snapshotResult = union<SnapshotResult, 'type'>('type', {
  report: variant({
    cursor,
    restart: nullable(
      object<GroupShards>({ served: many(uint), lost: many(uint), peers: many(uint) }),
    ),
    entries: many(
      object<SnapshotEntry>({ key, version: uint, value: bytes, ttlMs: optional(uint) }),
    ),
    locked: many(pair(name, uint)),
    committed: many(name),
  }),
  tooLarge: variant({}),
  closed: variant({}),
})
