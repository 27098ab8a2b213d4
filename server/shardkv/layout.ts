// The layout of a group's store, and the encoding of a stored value. Everything that belongs to a
// shard is one range of keys, so that the shard can be handed over and deleted as a unit:
//
//   'k' | shard (4 bytes) | kind (1 byte) | rest
//
// A "relative" key is the part from the kind on.

import { assert } from '../base/assert.ts'
import { ByteReader, type ByteString, DecodeError, uintLength, writeSlice } from '../base/bytes.ts'
import { isRow, ROW_MARK } from '../base/keyspace-rows.ts'
import {
  asBytes,
  prefixRange,
  type Store,
  type StoreParts,
  type StoreRange,
  type StoreValue,
  ValueHead,
} from '../base/store.ts'

/** The adopted configuration. */
export const CONFIG_KEY = 'c'
/** The members configuration, while it is ahead of the adopted one: config/members-config.ts. */
export const MEMBERS_CONFIG_KEY = 'm'
/** gid → servers, for every group that ever was in a configuration. */
export const GROUPS_KEY = 'g'
/** The earlier owners of shards: handoff/previous-owners.ts. */
export const PREVIOUS_OWNERS_KEY = 'p'
/** A checksum of the outcomes of all writes: kv/outcomes.ts. */
export const OUTCOMES_KEY = 'o'
/** The group's recovery state: recovery/state.ts. */
export const RECOVERY_KEY = 'v'
/** The group's clock for TTLs: kv/group-time.ts. */
export const TIME_KEY = 't'
/** How far a restore has been loaded: restore/position.ts. */
export const RESTORE_KEY = 'l'
/** The range of the shard records, which hold each shard's phase and counters. */
export const SHARD_RECORDS: StoreRange = prefixRange('h')
/** The range of all shards' contents: data, sessions, TTL indexes, locks and decisions. */
export const SHARDS: StoreRange = prefixRange('k')

const DATA = 'd'
/** The TTL index: an empty entry for each expiring key, ordered by expiry time. */
const DUE = 'e'
/** Keys that a transaction has locked. */
const LOCK = 'h'
/**
 * Transactions that this shard has committed as coordinator, and participants have yet to apply.
 */
const DECISION = 'o'
const SESSION = 's'

/** Shard prefixes are cached, because every request needs one. */
const prefixes: string[] = []

export function shardPrefix(shard: number): ByteString {
  let prefix = prefixes[shard]
  if (prefix === undefined) {
    prefix = `k${uint32Key(shard)}`
    prefixes[shard] = prefix
  }
  return prefix
}

export function shardRecordKey(shard: number): ByteString {
  return `h${uint32Key(shard)}`
}

/** The shard that a shard record's key, or any key within a shard, belongs to. */
export function shardOfStoreKey(key: ByteString): number {
  return Buffer.from(key.slice(1), 'latin1').readUInt32BE(0)
}

export function uint32Key(value: number): ByteString {
  return String.fromCharCode(value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255)
}

export function dataKey(shard: number, key: ByteString): ByteString {
  return shardPrefix(shard) + DATA + key
}

/**
 * The shard's native keys from `from` up to but excluding `to` ('': no end). No bound, whoever has
 * chosen it, reaches the rows of keyspaces.
 */
export function nativeRange(shard: number, from: ByteString, to: ByteString): StoreRange {
  const end = to === '' || isRow(to) ? ROW_MARK : to
  return { from: dataKey(shard, from < end ? from : end), to: dataKey(shard, end) }
}

export function sessionKey(shard: number, client: string): ByteString {
  return shardPrefix(shard) + SESSION + client
}

/** The shard's entries after `cursor`, which is a relative key ('' for all). */
export function shardRangeAfter(shard: number, cursor: ByteString): StoreRange {
  const prefix = shardPrefix(shard)
  const { to } = prefixRange(prefix)
  return { from: cursor === '' ? prefix : `${prefix}${cursor}\0`, to }
}

/** The shard's sessions after the given client ('' for all). */
export function sessionRangeAfter(shard: number, client: string): StoreRange {
  const { to } = prefixRange(shardPrefix(shard) + SESSION)
  const from = sessionKey(shard, client)
  return { from: client === '' ? from : `${from}\0`, to }
}

export function relativeDueKey(dueAt: number, key: ByteString): ByteString {
  const high = Math.floor(dueAt / 2 ** 32)
  return DUE + uint32Key(high) + uint32Key(dueAt % 2 ** 32) + key
}

export function relativeLockKey(key: ByteString): ByteString {
  return LOCK + key
}

/** The shard's locks. */
export function lockRange(shard: number): StoreRange {
  return prefixRange(shardPrefix(shard) + LOCK)
}

export function relativeDecisionKey(client: string, number: number): ByteString {
  return `${DECISION}${client}/${number}`
}

export function decisionRange(shard: number): StoreRange {
  return prefixRange(shardPrefix(shard) + DECISION)
}

/** Whether the entry is a lock or a decision of an unfinished transaction. */
export function isTransactionEntry(relative: ByteString): boolean {
  return relative.startsWith(LOCK) || relative.startsWith(DECISION)
}

/** The shard's TTL index. */
export function dueRange(shard: number): StoreRange {
  return prefixRange(shardPrefix(shard) + DUE)
}

export function readDueKey(relative: ByteString): { readonly dueAt: number; readonly key: string } {
  const time = Buffer.from(relative.slice(1, 9), 'latin1')
  const dueAt = time.readUInt32BE(0) * 2 ** 32 + time.readUInt32BE(4)
  return { dueAt, key: relative.slice(9) }
}

export function relativeDataKey(key: ByteString): ByteString {
  return DATA + key
}

export function relativeSessionKey(client: string): ByteString {
  return SESSION + client
}

/** A store key without its shard's prefix. */
export function relativeKey(key: ByteString): ByteString {
  return key.slice(5)
}

export function isData(relative: ByteString): boolean {
  return relative.startsWith(DATA)
}

export function isSession(relative: ByteString): boolean {
  return relative.startsWith(SESSION)
}

/**
 * A stored value with its version and expiry. Numbers are varints, as in ByteWriter:
 *
 *   without expiry:  version | value
 *   with expiry:     0 | dueAt | version | value      (0 is never a version)
 */
export class Versioned implements StoreParts {
  readonly version: number
  /** When the key expires, in ms of its shard's clock; 0: never. */
  readonly dueAt: number
  /** The value is the bytes of `source` from `start` to `end`. */
  readonly source: Uint8Array
  readonly start: number
  readonly end: number

  constructor(version: number, source: Uint8Array, start: number, end: number, dueAt = 0) {
    this.version = version
    this.dueAt = dueAt
    this.source = source
    this.start = start
    this.end = end
  }

  get length(): number {
    const { dueAt, version, size } = this
    return (dueAt === 0 ? 0 : 1 + uintLength(dueAt)) + uintLength(version) + size
  }

  /** The length of the value alone. */
  get size(): number {
    return this.end - this.start
  }

  /** A view of the value alone. */
  get value(): Uint8Array {
    return this.source.subarray(this.start, this.end)
  }

  writeTo(target: Buffer, at: number): void {
    let next = at
    if (this.dueAt > 0) {
      target[next] = HAS_EXPIRY
      next = writeVarint(target, next + 1, this.dueAt)
    }
    next = writeVarint(target, next, this.version)
    writeSlice(target, next, this)
  }

  firstBytes(count: number): Uint8Array {
    const { version, source, start, end, dueAt } = this
    return asBytes(new Versioned(version, source, start, Math.min(end, start + count), dueAt))
  }

  /** What it cost to read this from the store. */
  get loadedBytes(): number {
    return this.length
  }
}

/** The version, expiry and size of a value whose bytes were not read. */
class VersionedHead extends Versioned {
  private readonly head: ValueHead

  constructor(head: ValueHead) {
    const { version, source, start, dueAt } = decodeVersioned(head.bytes)
    super(version, source, start, head.length, dueAt)
    this.head = head
  }

  override get loadedBytes(): number {
    return this.head.loadedBytes
  }

  override get value(): Uint8Array {
    assert(this.end <= this.source.length, 'a value that is used was read')
    return super.value
  }
}

/** Looks up a data key. Without `needsValue`, only `version`, `dueAt` and `size` may be used. */
export function findVersioned(
  store: Pick<Store, 'find' | 'findHead'>,
  at: ByteString,
  needsValue: boolean,
): Versioned | null {
  const stored = needsValue || store.findHead === undefined ? store.find(at) : store.findHead(at)
  if (stored === undefined) return null
  return stored instanceof ValueHead ? new VersionedHead(stored) : decodeVersioned(stored)
}

/** Returns the offset after the number. */
function writeVarint(target: Buffer, at: number, value: number): number {
  let next = at
  let rest = value
  for (; rest >= CONTINUATION; rest = Math.floor(rest / CONTINUATION))
    target[next++] = (rest % CONTINUATION) + CONTINUATION
  target[next++] = rest
  return next
}

/** The first byte of a value that expires. */
const HAS_EXPIRY = 0

const CONTINUATION = 128
/** The longest varint: 2^53 fits into eight groups of seven bits. */
const HEAD_BYTES_MAX = 8

/** Decodes a stored value without copying its bytes, since most callers need only the length. */
export function decodeVersioned(stored: StoreValue): Versioned {
  if (stored instanceof Versioned) return stored
  const bytes = asBytes(stored)
  if (bytes[0] !== HAS_EXPIRY) return versionedFrom(bytes, 0, 0)
  const reader = new ByteReader(bytes)
  reader.u8()
  const dueAt = reader.uint()
  return versionedFrom(bytes, bytes.length - reader.remaining, dueAt)
}

/** Where the value begins in a stored one that begins at `start`, and has no expiry. */
export function valueStart(source: Uint8Array, start: number): number {
  let at = start
  while ((source[at] ?? 0) >= CONTINUATION) at += 1
  return at + 1
}

function versionedFrom(bytes: Uint8Array, from: number, dueAt: number): Versioned {
  let version = 0
  let scale = 1
  for (let at = from; at < from + HEAD_BYTES_MAX; at++) {
    const byte = bytes[at]
    if (byte === undefined) throw new DecodeError('value without a version')
    version += (byte % CONTINUATION) * scale
    if (byte < CONTINUATION) return new Versioned(version, bytes, at + 1, bytes.length, dueAt)
    scale *= CONTINUATION
  }
  throw new DecodeError('version too long')
}
