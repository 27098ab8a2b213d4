// What the state machines keep their state in: an ordered map of byte strings to bytes, with atomic
// transactions and consistent snapshots. Everything is synchronous and deterministic, so a replica
// on a memory store under virtual time takes the same steps as one on disk.
// Implementations: storage/memory.ts, storage/lmdb/lmdb-store.ts.

import type { ByteString } from './bytes.ts'

/**
 * A value that lies within other bytes and is put together when somebody wants it by itself: most are
 * replaced before that. It never changes.
 */
export interface StoreParts {
  /** Of the value. */
  readonly length: number
  /** What it lies in, and so keeps in memory. */
  readonly source: Uint8Array
  writeTo(target: Buffer, at: number): void
}

export type StoreValue = Uint8Array | StoreParts

export function asBytes(value: StoreValue): Uint8Array {
  if (value instanceof Uint8Array) return value
  const bytes = Buffer.allocUnsafe(value.length)
  value.writeTo(bytes, 0)
  return bytes
}

/** A key with its value. Values are not changed after they are put or got. */
export type StoreEntry = readonly [key: ByteString, value: Uint8Array]

/** A range of keys: from (inclusive) to (exclusive). */
export type StoreRange = {
  readonly from: ByteString
  readonly to: ByteString
  /** Nobody looks at the values: a store may give empty ones. */
  readonly isForKeys?: boolean
}

export interface StoreReader {
  get(key: ByteString): Uint8Array | undefined
  /** Entries in byte order. Stop iterating whenever enough were seen. */
  range(range: StoreRange): Iterable<StoreEntry>
}

/** A view that later transactions do not change; it must be closed. */
export interface StoreSnapshot extends StoreReader {
  close(): void
}

export interface Store extends StoreReader {
  /** The value as it was put, or as bytes. */
  find(key: ByteString): StoreValue | undefined
  /** Sees its own writes. All of it becomes visible, and later durable, or nothing. Not nested. */
  transact(work: (transaction: StoreTransaction) => void): void
  /**
   * Whoever makes the transactions may hold back what many of them change, and put it in when the
   * whole is wanted: `complete` is called before a range is read from outside, a snapshot is taken
   * or a state becomes durable, if there was a transaction since. `get` alone does not ask.
   */
  completeBy(complete: (transaction: StoreTransaction) => void): void
  snapshot(): StoreSnapshot
  /**
   * A second, hidden state, filled while the first goes on serving; `commit` puts it in the first
   * one's place atomically. Beginning again, or a restart, drops an unfinished one.
   */
  beginReplacement(): StoreReplacement
}

export interface StoreTransaction extends StoreReader {
  /** The value as it was put, or as bytes. */
  find(key: ByteString): StoreValue | undefined
  put(key: ByteString, value: StoreValue): void
  delete(key: ByteString): void
}

export interface StoreReplacement {
  put(entries: readonly StoreEntry[]): void
  commit(): void
  abort(): void
}

/** The range of all keys that start with `prefix` (1 byte or more, not all 0xff). */
export function prefixRange(prefix: ByteString): StoreRange {
  let end = prefix.length
  while (end > 0 && prefix.charCodeAt(end - 1) === 0xff) end -= 1
  const last = prefix.charCodeAt(end - 1)
  return { from: prefix, to: prefix.slice(0, end - 1) + String.fromCharCode(last + 1) }
}
