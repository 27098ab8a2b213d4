// The interface of the store that holds a state machine's state: an ordered map of byte strings to
// bytes, with atomic transactions and consistent snapshots. It is synchronous and deterministic, so
// a simulated replica takes the same steps as one on disk. storage/memory.ts and
// storage/lmdb/lmdb-store.ts implement it.

import type { ByteString } from './bytes.ts'

/**
 * An immutable value that refers to a larger buffer, and is assembled only when it is read or
 * flushed. That saves copying, since most values are overwritten first.
 */
export interface StoreParts {
  /** The length of the assembled value. */
  readonly length: number
  /** The buffer that the value refers to, and so keeps in memory. */
  readonly source: Uint8Array
  writeTo(target: Buffer, at: number): void
  /** At least the first `count` bytes of the assembled value, or all that it has. */
  firstBytes(count: number): Uint8Array
}

export type StoreValue = Uint8Array | StoreParts

export function asBytes(value: StoreValue): Uint8Array {
  if (value instanceof Uint8Array) return value
  const bytes = Buffer.allocUnsafe(value.length)
  value.writeTo(bytes, 0)
  return bytes
}

/** From this length on, a value costs more to copy than to look up. */
export const LARGE_VALUE_BYTES = 16 * 1024
/** Enough for what a state machine stores before a client's value. */
const HEAD_BYTES = 32

/** Stands for a large value that a reader does not need whole. It refers to no other buffer. */
export class ValueHead {
  /** The value's first bytes. */
  readonly bytes: Uint8Array
  /** The length of the whole value. */
  readonly length: number
  /** How much the store had to load to find this out. */
  readonly loadedBytes: number

  constructor(value: StoreValue | ValueHead, loadedBytes: number) {
    const first = value instanceof Uint8Array ? value : value.firstBytes(HEAD_BYTES)
    this.bytes = new Uint8Array(first.subarray(0, HEAD_BYTES))
    this.length = value.length
    this.loadedBytes = loadedBytes
  }

  firstBytes(): Uint8Array {
    return this.bytes
  }
}

/** A key with its value. Callers must not modify a value after putting or getting it. */
export type StoreEntry = readonly [key: ByteString, value: Uint8Array]

/** The keys from `from` (inclusive) up to `to` (exclusive). */
export type StoreRange = {
  readonly from: ByteString
  readonly to: ByteString
  /** Only keys are needed, so the store may return empty values. */
  readonly isForKeys?: boolean
  /** Scan from the highest key down. */
  readonly isReverse?: boolean
}

/**
 * A scan that allocates no entry and no value, for ranges of many small entries. It needs no closing,
 * but the store must not change while it is in use, and it must not outlast its event-loop turn.
 */
export interface StoreCursor {
  readonly key: ByteString
  /** The value is the bytes `[start, end)` of `source`. They stay valid after the cursor moves. */
  readonly source: Uint8Array
  readonly start: number
  readonly end: number
  /** Moves to the next entry, which at first is the first one. Returns false at the end. */
  next(): boolean
}

/** A cursor for a store that keeps its entries as objects anyway. */
export function cursorOver(entries: Iterable<StoreEntry>): StoreCursor {
  const iterator = entries[Symbol.iterator]()
  const cursor = {
    key: '',
    source: new Uint8Array() as Uint8Array,
    start: 0,
    end: 0,
    next(): boolean {
      const { done, value: entry } = iterator.next()
      if (done) return false
      cursor.key = entry[0]
      cursor.source = entry[1]
      cursor.end = cursor.source.length
      return true
    },
  }
  return cursor
}

export interface StoreReader {
  get(key: ByteString): Uint8Array | undefined
  /** Entries in byte order, or in reverse. The iteration may be abandoned at any point. */
  range(range: StoreRange): Iterable<StoreEntry>
}

/** A view that later transactions do not change; it must be closed. */
export interface StoreSnapshot extends StoreReader {
  close(): void
}

export interface Store extends StoreReader {
  /**
   * Whether so many changes wait for the disk that the caller should add no more. This ends without
   * further calls. It decides only when a slot is applied, never with what result.
   */
  readonly isBacklogged: boolean
  /** Whether a whole flush waits for the one in flight. Bulk work stops here, before a backlog. */
  readonly isFlushBehind?: boolean
  /** Like `get`, but may return the value unassembled. */
  find(key: ByteString): StoreValue | undefined
  /** Like `find`, but may return only the head. A store that would save nothing leaves it out. */
  findHead?(key: ByteString): StoreValue | ValueHead | undefined
  cursor(range: StoreRange): StoreCursor
  /** Runs an atomic transaction, which sees its own writes. Transactions must not be nested. */
  transact(work: (transaction: StoreTransaction) => void): void
  /**
   * Registers a callback that lets the state machine defer writes across transactions. The store
   * calls `complete` to collect those writes before a range scan, a snapshot or a flush, if there
   * was a transaction since the last call. `get` does not trigger the callback.
   */
  completeBy(complete: (transaction: StoreTransaction) => void): void
  snapshot(): StoreSnapshot
  /**
   * Starts a second, hidden state, which is filled while the first keeps serving. `commit` swaps
   * them atomically. A new replacement or a restart discards an unfinished one.
   */
  beginReplacement(): StoreReplacement
}

export interface StoreTransaction extends StoreReader {
  /** Like `get`, but may return the value unassembled. */
  find(key: ByteString): StoreValue | undefined
  /** Like `find`, but may return only the head. A store that would save nothing leaves it out. */
  findHead?(key: ByteString): StoreValue | ValueHead | undefined
  cursor(range: StoreRange): StoreCursor
  put(key: ByteString, value: StoreValue): void
  delete(key: ByteString): void
}

export interface StoreReplacement {
  put(entries: readonly StoreEntry[]): void
  commit(): void
  abort(): void
}

/** Whether a scan in the range's direction reaches `key` before `other`. */
export function precedes(
  { isReverse }: Pick<StoreRange, 'isReverse'>,
  key: ByteString,
  other: ByteString,
): boolean {
  return isReverse === true ? key > other : key < other
}

/** The part of the range that a scan reaches after `key`. */
export function rangeAfter<Range extends StoreRange>(range: Range, key: ByteString): Range {
  return range.isReverse === true ? { ...range, to: key } : { ...range, from: `${key}\0` }
}

/** The range of all keys that start with `prefix` (1 byte or more, not all 0xff). */
export function prefixRange(prefix: ByteString): StoreRange {
  let end = prefix.length
  while (end > 0 && prefix.charCodeAt(end - 1) === 0xff) end -= 1
  const last = prefix.charCodeAt(end - 1)
  return { from: prefix, to: prefix.slice(0, end - 1) + String.fromCharCode(last + 1) }
}
