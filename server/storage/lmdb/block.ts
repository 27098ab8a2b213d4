// The blocks of a sorted run (runs.ts). Each fills one LMDB page with changes in key order.
//
//   count 4 | per change: key hash 4, offset 4 | the changes (change.ts)

import { type ByteString, fnv1a, fnv1aBytes, writeStretch } from '../../base/bytes.ts'
import { endOf, keyAt, keyEnd, keyStart, valueAt } from './change.ts'
import type { PackedChanges } from './piece.ts'

/** A page minus LMDB's header of 24 bytes. */
const BLOCK_BYTES = 4_072
const HEAD_BYTES = 4
const PLACE_BYTES = 8

/**
 * A 32-bit hash. Its low bits select a slot of the run index, so they must depend on the whole key.
 */
export function hashOf(key: ByteString): number {
  return mixed(fnv1a(key))
}

function mixed(hash: number): number {
  return (hash ^ (hash >>> 15)) >>> 0
}

/** A change that is larger than a page has a block of its own. */
export function* packBlocks({ bytes, places }: PackedChanges): Generator<Buffer> {
  let from = 0
  let length = HEAD_BYTES
  for (let index = 0; index < places.length; index++) {
    const place = places[index] ?? 0
    const more = PLACE_BYTES + endOf(bytes, place) - place
    if (length + more > BLOCK_BYTES && index > from) {
      yield pack(bytes, places.slice(from, index), length)
      from = index
      length = HEAD_BYTES
    }
    length += more
  }
  if (from < places.length) yield pack(bytes, places.slice(from), length)
}

function pack(bytes: Buffer, places: readonly number[], length: number): Buffer {
  const block = Buffer.allocUnsafe(length)
  block.writeUInt32LE(places.length, 0)
  let head = HEAD_BYTES
  let at = HEAD_BYTES + PLACE_BYTES * places.length
  for (const place of places) {
    const hash = fnv1aBytes(bytes, undefined, keyStart(place), keyEnd(bytes, place))
    block.writeUInt32LE(mixed(hash), head)
    block.writeUInt32LE(at, head + 4)
    head += PLACE_BYTES
    at += bytes.copy(block, at, place, endOf(bytes, place))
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
  const end = HEAD_BYTES + PLACE_BYTES * block.readUInt32LE(0)
  for (let place = HEAD_BYTES; place < end; place += PLACE_BYTES) {
    if (block.readUInt32LE(place) !== hash) continue
    const at = block.readUInt32LE(place + 4)
    if (keyAt(block, at) === key) return valueAt(block, at)
  }
  return undefined
}

export function countOf(block: Buffer): number {
  return block.readUInt32LE(0)
}

/** The key hash of the change at `index`. */
export function hashAt(block: Buffer, index: number): number {
  return block.readUInt32LE(HEAD_BYTES + PLACE_BYTES * index)
}

export function firstKeyOf(block: Buffer): ByteString {
  return keyIn(block, 0)
}

export function keyIn(block: Buffer, index: number): ByteString {
  return keyAt(block, placeOf(block, index))
}

/**
 * Compares the key at `index` with `other` without allocating a string: negative if it sorts first,
 * 0 if equal.
 */
export function compareIn(block: Buffer, index: number, other: ByteString): number {
  const at = placeOf(block, index)
  const start = keyStart(at)
  const length = keyEnd(block, at) - start
  for (let byte = 0; byte < length && byte < other.length; byte++) {
    const difference = (block[start + byte] ?? 0) - other.charCodeAt(byte)
    if (difference !== 0) return difference
  }
  return length - other.length
}

/** A view on the value at `index`, or null for a deletion. */
export function valueIn(block: Buffer, index: number): Buffer | null {
  return valueAt(block, placeOf(block, index))
}

/** Copies a view from LMDB, whose underlying buffer is longer than its `length`. */
export function copyOf(view: Buffer): Buffer {
  const copy = Buffer.allocUnsafe(view.length)
  writeStretch(copy, 0, { source: view, start: 0, end: view.length })
  return copy
}

function placeOf(block: Buffer, index: number): number {
  return block.readUInt32LE(HEAD_BYTES + PLACE_BYTES * index + 4)
}
