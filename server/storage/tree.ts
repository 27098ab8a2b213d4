// In-memory sorted maps of byte strings (copy-on-write B+ trees, which are cheap to clone), and the
// handling of keys and values that the disk store and the memory store share.

import btree from 'sorted-btree'
import { assert } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import type { StoreRange } from '../base/store.ts'

// The package is CommonJS: its default export is a property of what is imported.
const BTree = btree.default

/** A sorted map. Iterate over a clone: a change would confuse an iterator. */
export type Tree<Value> = InstanceType<typeof BTree<ByteString, Value>>

/**
 * The longest key. LMDB allows 1,978 bytes; the margin is for the suffix that a range scan appends
 * to continue after a key.
 */
const KEY_LENGTH_MAX = 1900

export function newTree<Value>(): Tree<Value> {
  return new BTree<ByteString, Value>(undefined, compareKeys)
}

/** Entries of the range in order; the tree must not change meanwhile. */
export function* treeRange<Value>(
  tree: Tree<Value>,
  range: StoreRange,
): Generator<[ByteString, Value]> {
  const { from, to, isReverse = false } = range
  for (const entry of isReverse ? tree.entriesReversed(to) : tree.entries(from)) {
    if (isReverse ? entry[0] < from : entry[0] >= to) return
    if (entry[0] < to) yield entry
  }
}

/**
 * The size of the shared slabs from which Node cuts small buffers. One retained value keeps a whole
 * slab alive, so the code below lowers their size from 64 KiB, and uses up the current slab. Node
 * adds a few bytes to each slab.
 */
const SLAB_BYTES = 8 * 1024
const SLAB_BYTES_MAX = SLAB_BYTES + 64
Buffer.poolSize = Math.min(Buffer.poolSize, SLAB_BYTES)
while (Buffer.allocUnsafe(SLAB_BYTES / 8).buffer.byteLength > SLAB_BYTES_MAX);

/**
 * Copies a value that is a view on a much larger buffer, so that the buffer can be freed. A view on
 * one of Node's small slabs is returned as it is.
 */
export function compactValue(value: Uint8Array): Uint8Array {
  const { byteLength } = value.buffer
  return byteLength <= Math.max(SLAB_BYTES_MAX, 2 * value.length) ? value : Buffer.from(value)
}

/**
 * Checks a key's length now; LMDB would reject it only at the flush, long after the transaction.
 */
export function assertKey(key: ByteString): void {
  assert(key.length > 0 && key.length <= KEY_LENGTH_MAX, 'a store key has 1 to 1,900 bytes')
}

function compareKeys(left: ByteString, right: ByteString): number {
  return left < right ? -1 : left > right ? 1 : 0
}
