// The encoding of one change (a put or a delete), used for messages to the writer thread and in
// blocks on disk. Sizes are in bytes:
//
//   key length 2 | value length 4 (0xffffffff for a deletion) | key | value

import { type ByteString, writeByteString, writeU32 } from '../../base/bytes.ts'
import type { LayerEntry } from './layer.ts'

/** One put or, with a null value, one deletion. */
export type Change = readonly [key: ByteString, value: Buffer | null]

/** A list of changes, read by index. Views on values are created on demand and die young. */
export type Changes = {
  readonly keys: readonly ByteString[]
  /** The length of the value, or 0 for a deletion. */
  lengthAt(index: number): number
  valueAt(index: number): Buffer | null
}

export function listed(changes: readonly Change[]): Changes {
  return {
    keys: changes.map(([key]) => key),
    lengthAt: index => changes[index]?.[1]?.length ?? 0,
    valueAt: index => changes[index]?.[1] ?? null,
  }
}

const HEADER_BYTES = 6
const DELETED = 0xffffffff

export function changeLength([key, value]: LayerEntry): number {
  return HEADER_BYTES + key.length + (value?.length ?? 0)
}

/** Encodes a change at offset `at`, and returns the offset after it. */
export function writeChange(bytes: Buffer, at: number, [key, value]: LayerEntry): number {
  const length = value?.length ?? DELETED
  bytes[at] = key.length
  bytes[at + 1] = key.length >>> 8
  writeU32(bytes, at + 2, length)
  const valueAt = writeByteString(bytes, at + HEADER_BYTES, key)
  if (value === null) return valueAt
  if (value instanceof Uint8Array) bytes.set(value, valueAt)
  else value.writeTo(bytes, valueAt)
  return valueAt + length
}

/** The offset after the change that begins at `at`. */
export function endOf(bytes: Buffer, at: number): number {
  const length = bytes.readUInt32LE(at + 2)
  return keyEnd(bytes, at) + (length === DELETED ? 0 : length)
}

export function keyAt(bytes: Buffer, at: number): ByteString {
  return bytes.toString('latin1', keyStart(at), keyEnd(bytes, at))
}

export function isDeletedAt(bytes: Buffer, at: number): boolean {
  return bytes.readUInt32LE(at + 2) === DELETED
}

/** A view on the value of the change that begins at `at`, or null for a deletion. */
export function valueAt(bytes: Buffer, at: number): Buffer | null {
  const start = keyEnd(bytes, at)
  return isDeletedAt(bytes, at) ? null : bytes.subarray(start, endOf(bytes, at))
}

/** The offset of the key of the change that begins at `at`. */
export function keyStart(at: number): number {
  return at + HEADER_BYTES
}

/** The offset after the key of the change that begins at `at`. */
export function keyEnd(bytes: Buffer, at: number): number {
  return at + HEADER_BYTES + bytes.readUInt16LE(at)
}
