// The encoding of one change, used for messages to the writer thread and in blocks on disk.
//
//   key length 2 | value length 4, all ones for a deletion | key | value

import { type ByteString, writeByteString } from '../../base/bytes.ts'
import type { LayerEntry } from './layer.ts'

/** A null value deletes the key. */
export type Change = readonly [key: ByteString, value: Buffer | null]

/** Changes by index. Views on values are created on demand, so that they are short-lived. */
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

/** Returns the offset after the change. */
export function writeChange(bytes: Buffer, at: number, [key, value]: LayerEntry): number {
  const length = value?.length ?? DELETED
  bytes.writeUInt16LE(key.length, at)
  bytes.writeUInt32LE(length, at + 2)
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

/** A view on the value. */
export function valueAt(bytes: Buffer, at: number): Buffer | null {
  const start = keyEnd(bytes, at)
  return isDeletedAt(bytes, at) ? null : bytes.subarray(start, endOf(bytes, at))
}

/** The offset of the key of the change that begins at `at`. */
export function keyStart(at: number): number {
  return at + HEADER_BYTES
}

/** The offset after that key. */
export function keyEnd(bytes: Buffer, at: number): number {
  return at + HEADER_BYTES + bytes.readUInt16LE(at)
}
