// The requests that a backup process makes of a group, and the responses. The process contacts the
// replicas directly; nodes do not forward these requests.

import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../../base/bytes.ts'
import { ROW_LIMITS } from '../../base/keyspace-rows.ts'
import { MESSAGE_TEXT_MAX } from '../../base/limits.ts'
import {
  byteString,
  bytes,
  integer,
  list,
  nullable,
  object,
  pair,
  type Schema,
  text,
  uint,
  union,
  variant,
} from '../../base/schema.ts'

export const BACKUP_PATH = '/v1/backup/step'
/**
 * The longest time for which a fence pauses a group's writes (fences.ts). The paused writes can
 * then still finish within a second.
 */
export const FENCE_MS_MAX = 800
/**
 * The limit on a response's changes, and separately on its scanned keys. A last value may exceed
 * it.
 */
export const PAGE_BYTES_MAX = 4 * 1024 * 1024
export const PAGE_SHARDS_MAX = 1_024

/**
 * A position in a group's journal of changes (journal.ts): the `index`th record that applying
 * `slot` produced. Positions are the same on every replica.
 */
export type Position = { readonly slot: number; readonly index: number }

export function isBefore(one: Position, other: Position): boolean {
  return one.slot < other.slot || (one.slot === other.slot && one.index < other.index)
}

export type BackupStep =
  /**
   * Starts or renews the journal on all replicas. It goes through the log, so it also proves a
   * quorum.
   */
  | { readonly op: 'track' }
  /** Pauses the group's writes for the cut, for at most `pauseMs`. */
  | { readonly op: 'fence'; readonly cut: string; readonly pauseMs: number }
  /** Ends the pause. `slot` is the slot of the fence; 0 abandons the cut. */
  | { readonly op: 'release'; readonly cut: string; readonly slot: number }
  | ReadStep

/**
 * Requests the changes from a position on and, if all of them fit, the next keys of some shards.
 */
export type ReadStep = {
  readonly op: 'read'
  readonly epoch: string
  readonly from: Position
  /** The slot that a replica must have applied to serve the request. */
  readonly slotMin: number
  readonly changeBytes: number
  /** Pairs of a shard and the first key to scan. */
  readonly scan: readonly (readonly [number, ByteString])[]
  readonly scanBytes: number
}

export type BackupRequest = {
  readonly type: 'backup'
  readonly gid: number
  readonly step: BackupStep
}

export type GroupReport = {
  /**
   * Identifies the history of the group's log, and changes when the log is rolled back or begins
   * again. Positions of different epochs cannot be compared.
   */
  readonly epoch: string
  readonly slot: number
  readonly config: number
  /** The number of shards in the whole cluster. */
  readonly shardCount: number
  /** The status of the group's shards, as encoded by shard-table.ts. */
  readonly shards: Uint8Array
  /** gid and URLs of this group, and of those that it exchanges shards with. */
  readonly peers: readonly (readonly [number, readonly string[]])[]
}

/** What a key becomes if the transaction that has locked it commits. A null value deletes it. */
export type LockedWrite = {
  readonly transaction: string
  readonly shard: number
  readonly key: ByteString
  readonly value: Uint8Array | null
  readonly dueAt: number
}

export type ScannedPart = {
  readonly shard: number
  /** The configuration in which the group last installed the shard. */
  readonly installed: number
  readonly version: number
  /** The configuration of the move that has frozen the shard; 0 while it is served. */
  readonly frozenFor: number
  /** The scanned keys and values, as encoded by scan.ts. */
  readonly entries: Uint8Array
  /** Where the scan continues; null at the end of the shard. */
  readonly next: ByteString | null
}

export type BackupResult =
  | { readonly type: 'tracked'; readonly report: GroupReport }
  | { readonly type: 'fenced'; readonly slot: number }
  /**
   * The group has not changed since the fence. `committed` names the committed transactions that
   * participants may not have applied yet.
   */
  | {
      readonly type: 'released'
      readonly report: GroupReport
      readonly locked: readonly LockedWrite[]
      readonly committed: readonly string[]
    }
  | {
      readonly type: 'page'
      /** Journal records; the first may lie before the requested position. */
      readonly changes: readonly Uint8Array[]
      /**
       * The slot up to which `changes` is complete, and at which `parts` was read; null if more
       * changes follow.
       */
      readonly slot: number | null
      readonly parts: readonly ScannedPart[]
      /** Requested shards that the group does not hold. */
      readonly missing: readonly number[]
    }
  /** This replica's journal does not reach back to the position. */
  | { readonly type: 'gap' }
  /** Another replica may serve the request. */
  | { readonly type: 'redirect'; readonly leader: number | null }
  /** The group cannot do the step. `reason` is a phrase for messages, such as "is overloaded". */
  | { readonly type: 'refused'; readonly reason: string }

export type BackupReply = { readonly type: 'backup'; readonly result: BackupResult }

export function refused(reason: string): BackupResult {
  return { type: 'refused', reason }
}

const key = byteString(ROW_LIMITS.key)
const cut = text(64)
const words = text(MESSAGE_TEXT_MAX)
const pageBytes = integer(1, PAGE_BYTES_MAX)
/** A list without a length limit of its own: the size of the response bounds it. */
const many = <T>(inner: Schema<T>) => list(inner, Number.MAX_SAFE_INTEGER)

export const backupStep = union<BackupStep, 'op'>('op', {
  track: variant({}),
  fence: variant({ cut, pauseMs: integer(1, FENCE_MS_MAX) }),
  release: variant({ cut, slot: uint }),
  read: variant({
    epoch: words,
    from: object<Position>({ slot: uint, index: uint }),
    slotMin: uint,
    changeBytes: pageBytes,
    scan: list(pair(uint, key), PAGE_SHARDS_MAX),
    scanBytes: pageBytes,
  }),
})

const report = object<GroupReport>({
  epoch: words,
  slot: uint,
  config: uint,
  shardCount: uint,
  shards: bytes,
  peers: many(pair(uint, many(words))),
})

const lockedWrite = object<LockedWrite>({
  transaction: words,
  shard: uint,
  key,
  value: nullable(bytes),
  dueAt: uint,
})

const part = object<ScannedPart>({
  shard: uint,
  installed: uint,
  version: uint,
  frozenFor: uint,
  entries: bytes,
  next: nullable(key),
})

export const backupResult = union<BackupResult, 'type'>('type', {
  tracked: variant({ report }),
  fenced: variant({ slot: uint }),
  released: variant({ report, locked: many(lockedWrite), committed: many(words) }),
  page: variant({
    changes: many(bytes),
    slot: nullable(uint),
    parts: many(part),
    missing: many(uint),
  }),
  gap: variant({}),
  redirect: variant({ leader: nullable(uint) }),
  refused: variant({ reason: words }),
})

const FORMAT = 1

/** The pieces of a response: format, JSON, and the byte strings that the JSON leaves out. */
export function encodeResult(result: BackupResult): Uint8Array[] {
  const blobs: Uint8Array[] = []
  const json = backupResult.encode(result, blob => {
    blobs.push(blob)
    return blob.length
  })
  return [new ByteWriter().u8(FORMAT).json(json).done(), ...blobs]
}

export function decodeResult(body: Uint8Array): BackupResult {
  const reader = new ByteReader(body)
  if (reader.u8() !== FORMAT) throw new DecodeError('unknown format')
  const reading = {
    bytes: (length: unknown): Uint8Array => reader.raw(uint.decode(length, reading)),
    isStrict: true,
    further: 0,
  }
  const result = backupResult.decode(reader.json(), reading)
  reader.end()
  return result
}
