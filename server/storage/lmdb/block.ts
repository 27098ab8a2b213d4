// Encodes and searches the blocks of a sorted run, a batch of changes that is not yet merged into
// the tree (runs.ts). Each block fills one LMDB page with changes in key order. Sizes are in bytes:
//
//   count 4 | per change: key hash 4, offset 4 | the changes (change.ts)

import { type ByteString, fnv1aBytes, fnv1aKey, writeSlice } from '../../base/bytes.ts'
import { endOf, isDeletedAt, keyAt, keyEnd, keyStart, valueAt } from './change.ts'
import type { ValueSlot } from './merged-cursor.ts'
import type { PackedChanges } from './piece.ts'

/** The most bytes in a block: a 4 KiB page minus LMDB's header of 24 bytes. */
const BLOCK_BYTES = 4_072
const HEAD_BYTES = 4
const DIRECTORY_ENTRY_BYTES = 8

/**
 * A key's 32-bit hash. The low bits select a slot in a hash table (run-index.ts), so they must
 * depend on the whole key.
 */
export function hashOf(key: ByteString): number {
  return mixed(fnv1aKey(key))
}

function mixed(hash: number): number {
  return (hash ^ (hash >>> 15)) >>> 0
}

/** Packs sorted changes into blocks. A change that is larger than a page gets its own block. */
export function* packBlocks({ bytes, offsets }: PackedChanges): Generator<Buffer> {
  let from = 0
  let length = HEAD_BYTES
  for (let index = 0; index < offsets.length; index++) {
    const offset = offsets[index] ?? 0
    const more = DIRECTORY_ENTRY_BYTES + endOf(bytes, offset) - offset
    if (length + more > BLOCK_BYTES && index > from) {
      yield pack(bytes, offsets.slice(from, index), length)
      from = index
      length = HEAD_BYTES
    }
    length += more
  }
  if (from < offsets.length) yield pack(bytes, offsets.slice(from), length)
}

function pack(bytes: Buffer, offsets: readonly number[], length: number): Buffer {
  const block = Buffer.allocUnsafe(length)
  block.writeUInt32LE(offsets.length, 0)
  let head = HEAD_BYTES
  let at = HEAD_BYTES + DIRECTORY_ENTRY_BYTES * offsets.length
  for (const offset of offsets) {
    const hash = fnv1aBytes(bytes, undefined, keyStart(offset), keyEnd(bytes, offset))
    block.writeUInt32LE(mixed(hash), head)
    block.writeUInt32LE(at, head + 4)
    head += DIRECTORY_ENTRY_BYTES
    at += bytes.copy(block, at, offset, endOf(bytes, offset))
  }
  return block
}

/**
 * Returns a view on the key's value, null for a deletion, or undefined if the block lacks the key.
 */
export function findInBlock(
  block: Buffer,
  key: ByteString,
  hash: number,
): Buffer | null | undefined {
  const end = HEAD_BYTES + DIRECTORY_ENTRY_BYTES * block.readUInt32LE(0)
  for (let offset = HEAD_BYTES; offset < end; offset += DIRECTORY_ENTRY_BYTES) {
    if (block.readUInt32LE(offset) !== hash) continue
    const at = block.readUInt32LE(offset + 4)
    if (keyAt(block, at) === key) return valueAt(block, at)
  }
  return undefined
}

export function countOf(block: Buffer): number {
  return block.readUInt32LE(0)
}

/** The key hash of the change at `index`. */
export function hashAt(block: Buffer, index: number): number {
  return block.readUInt32LE(HEAD_BYTES + DIRECTORY_ENTRY_BYTES * index)
}

export function firstKeyOf(block: Buffer): ByteString {
  return keyIn(block, 0)
}

export function keyIn(block: Buffer, index: number): ByteString {
  return keyAt(block, offsetOf(block, index))
}

/**
 * Compares the key at `index` with `other` without allocating a string: negative if it sorts first,
 * 0 if equal.
 */
export function compareIn(block: Buffer, index: number, other: ByteString): number {
  const at = offsetOf(block, index)
  const start = keyStart(at)
  const length = keyEnd(block, at) - start
  for (let byte = 0; byte < length && byte < other.length; byte++) {
    const difference = (block[start + byte] ?? 0) - other.charCodeAt(byte)
    if (difference !== 0) return difference
  }
  return length - other.length
}

/** Puts the value at `index` into the slot. Returns false for a deletion. */
export function loadValue(block: Buffer, index: number, slot: ValueSlot): boolean {
  const at = offsetOf(block, index)
  slot.source = block
  slot.start = keyEnd(block, at)
  slot.end = endOf(block, at)
  return !isDeletedAt(block, at)
}

/** Copies a view from LMDB, whose underlying buffer is longer than its `length`. */
export function copyOf(view: Buffer): Buffer {
  const copy = Buffer.allocUnsafe(view.length)
  writeSlice(copy, 0, { source: view, start: 0, end: view.length })
  return copy
}

function offsetOf(block: Buffer, index: number): number {
  return block.readUInt32LE(HEAD_BYTES + DIRECTORY_ENTRY_BYTES * index + 4)
}
