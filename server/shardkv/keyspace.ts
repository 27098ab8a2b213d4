// Where what stands in a group's store. All that belongs to a shard, data and sessions, is one range
// of keys, so that it can be handed over and deleted as one.

import { ByteReader, type ByteString, DecodeError, uintLength, writeSlice } from '../base/bytes.ts'
import {
  asBytes,
  prefixRange,
  type StoreParts,
  type StoreRange,
  type StoreValue,
} from '../base/store.ts'

/** The adopted configuration. */
export const CONFIG_KEY = 'c'
/** gid → servers, for every group that ever was in a configuration. */
export const GROUPS_KEY = 'g'
/** Where shards were before: handoff/previous-owners.ts. */
export const PREVIOUS_OWNERS_KEY = 'p'
/** What came of all writes: outcomes.ts. */
export const OUTCOMES_KEY = 'o'
/** The epoch and the last recovery: recovery/state.ts. */
export const RECOVERY_KEY = 'v'
/** The time by which keys end: group-time.ts. */
export const TIME_KEY = 't'
/** How far a restore has been loaded: restore/position.ts. */
export const RESTORE_KEY = 'l'
/** Shard records: phase, counters. */
export const SHARD_RECORDS: StoreRange = prefixRange('h')
/** Data and sessions of all shards. */
export const SHARDS: StoreRange = prefixRange('k')

const DATA = 'd'
/** When keys end: an empty entry for each, in the order of their times. */
const DUE = 'e'
/** Keys that an atomic change holds: atomic/holds.ts. */
const LOCK = 'h'
/** Atomic changes that were decided here, and are not finished in other shards. */
const DECISION = 'o'
const SESSION = 's'

/** Prefixes of shards are made once: they are on the path of every request. */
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

/** Of a shard's record, or of anything that it holds. */
export function shardOfStoreKey(key: ByteString): number {
  return Buffer.from(key.slice(1), 'latin1').readUInt32BE(0)
}

function uint32Key(value: number): ByteString {
  return String.fromCharCode(value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255)
}

export function dataKey(shard: number, key: ByteString): ByteString {
  return shardPrefix(shard) + DATA + key
}

export function sessionKey(shard: number, client: string): ByteString {
  return shardPrefix(shard) + SESSION + client
}

/** All of a shard that comes after `cursor`, a key relative to the shard ('' for all). */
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

/** All keys of a shard that are held. */
export function lockRange(shard: number): StoreRange {
  return prefixRange(shardPrefix(shard) + LOCK)
}

export function relativeDecisionKey(client: string, number: number): ByteString {
  return `${DECISION}${client}/${number}`
}

export function decisionRange(shard: number): StoreRange {
  return prefixRange(shardPrefix(shard) + DECISION)
}

/** Whether the entry belongs to an atomic change that is under way. */
export function isTransactionEntry(relative: ByteString): boolean {
  return relative.startsWith(LOCK) || relative.startsWith(DECISION)
}

/** All entries of a shard that say when a key ends. */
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
 * A value in the store: the version first, in bytes of seven bits as ByteWriter writes it. Of a key that ends, a 0,
 * which is no version, and its time stand before it.
 */
export class Versioned implements StoreParts {
  readonly version: number
  /** When the key ends, ms of its shard's time; 0: never. */
  readonly dueAt: number
  /** The value's own bytes are those of `source` from `start` to `end`. */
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

  /** Of the value without its version. */
  get size(): number {
    return this.end - this.start
  }

  /** A view on the value without its version. */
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
}

/** Returns the place behind it. */
function writeVarint(target: Buffer, at: number, value: number): number {
  let next = at
  let rest = value
  for (; rest >= CONTINUATION; rest = Math.floor(rest / CONTINUATION))
    target[next++] = (rest % CONTINUATION) + CONTINUATION
  target[next++] = rest
  return next
}

/** Stands where a version begins. */
const HAS_EXPIRY = 0

const CONTINUATION = 128
/** 2^53 has no more bytes of seven bits. */
const HEAD_BYTES_MAX = 8

/** The value itself stays where it is: most who ask need its length alone. */
export function decodeVersioned(stored: StoreValue): Versioned {
  if (stored instanceof Versioned) return stored
  const bytes = asBytes(stored)
  if (bytes[0] !== HAS_EXPIRY) return versionedFrom(bytes, 0, 0)
  const reader = new ByteReader(bytes)
  reader.u8()
  const dueAt = reader.uint()
  return versionedFrom(bytes, bytes.length - reader.remaining, dueAt)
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
