// The byte format of a log segment. A segment is a preallocated file: a header, then records, then
// zeros or stale bytes from the file's previous use. Numbers are little-endian; sizes are in bytes.
//
//   header  magic 8 | format 4 | number 8 | seed 4 | crc 4 | 0 4
//   record  crc 4 | length 4 | previous 4 | batch 4 | sequence 8 | slot 8 | check 4 | payload
//
// `check` covers the five fields before it and starts from the segment's random seed, so neither
// stale bytes nor a client's value can pass as a record. `crc` continues `check` over the payload.
// `previous` is the crc of the preceding record, even across segments, so records cannot be
// reordered, duplicated or dropped unnoticed. `batch` counts the preceding records of the same disk
// write; all records before that write were already durable (recovery.ts).

import { writeU32 } from '../../base/bytes.ts'
import { type Checksum, checksum, oldChecksum } from './checksum.ts'

export const SEGMENT_HEADER_BYTES = 32
export const RECORD_HEADER_BYTES = 36
/** The offset of the sequence number in a record. */
export const SEQUENCE_AT = 16
/** The offset of `check` in a record. `check` covers the bytes from `length` up to this offset. */
const CHECK_AT = 32
const MAGIC = Buffer.from('SHGLWAL\n', 'latin1')
const FORMAT = 2
/** The checksum function of each readable format. */
const CHECKSUMS = new Map<number, Checksum>([
  [1, oldChecksum],
  [FORMAT, checksum],
])
const HIGH = 2 ** 32

/** The log is damaged or in an unknown format. No file was changed. */
export class WalDamageError extends Error {
  override readonly name = 'WalDamageError'
}

/** What the next record must carry: its sequence number and its predecessor's crc. */
export type Link = { readonly sequence: number; readonly previous: number }

/** The seed and function that verify a segment's records, from its header. */
export type Checking = { readonly seed: number; readonly checksum: Checksum }

export type WalRecord = {
  readonly crc: number
  readonly previous: number
  readonly sequence: number
  /** The sequence number of the first record in the same disk write. */
  readonly batchStart: number
  readonly slot: number
  /** A view on the segment's buffer. */
  readonly payload: Buffer
  /** The offset after the record. */
  readonly end: number
}

/** A record that is not yet written. */
export type NewRecord = {
  readonly payload: Uint8Array
  /** The rest of the payload if it is in a second buffer, otherwise null. */
  readonly tail: Uint8Array | null
  readonly slot: number
}

export function segmentName(number: number): string {
  return `${String(number).padStart(16, '0')}.wal`
}

/** The number of a segment by its name, null for any other file. */
export function segmentNumber(name: string): number | null {
  return /^\d{16}\.wal$/.test(name) ? Number(name.slice(0, 16)) : null
}

export function encodeSegmentHeader(number: number, seed: number): Buffer {
  const header = Buffer.alloc(SEGMENT_HEADER_BYTES)
  MAGIC.copy(header)
  header.writeUInt32LE(FORMAT, 8)
  writeLong(header, number, 12)
  header.writeUInt32LE(seed, 20)
  header.writeUInt32LE(checksum(header, 0, 0, 24), 24)
  return header
}

/** Parses a segment's header. Throws if it is damaged or belongs to another segment number. */
export function readSegmentHeader(bytes: Buffer, number: number): Checking {
  const name = segmentName(number)
  if (bytes.length < SEGMENT_HEADER_BYTES || !bytes.subarray(0, 8).equals(MAGIC)) {
    throw new WalDamageError(`log segment ${name}: not a log segment, or its header is damaged`)
  }
  const format = bytes.readUInt32LE(8)
  const checksum = CHECKSUMS.get(format)
  if (checksum === undefined) {
    throw new WalDamageError(
      `log segment ${name}: format ${format}, this program knows ${FORMAT}: written by a newer version?`,
    )
  }
  if (bytes.readUInt32LE(24) !== checksum(bytes, 0, 0, 24)) {
    throw new WalDamageError(`log segment ${name}: its header is damaged`)
  }
  const written = readLong(bytes, 12)
  if (written !== number) {
    throw new WalDamageError(`log segment ${name}: holds segment ${written}, misplaced or copied`)
  }
  return { seed: bytes.readUInt32LE(20), checksum }
}

export function recordBytes(record: Pick<NewRecord, 'payload'> & Partial<NewRecord>): number {
  const { payload, tail } = record
  return RECORD_HEADER_BYTES + payload.length + (tail?.length ?? 0)
}

/**
 * Encodes the records of one disk write at the start of `target`. Returns the next record's link.
 */
export function encodeRecords(
  target: Buffer,
  records: readonly NewRecord[],
  options: { readonly seed: number; readonly link: Link },
): Link {
  let { sequence, previous } = options.link
  let at = 0
  records.forEach((record, index) => {
    const { payload, tail } = record
    const end = at + recordBytes(record)
    writeU32(target, at + 4, end - at - RECORD_HEADER_BYTES)
    writeU32(target, at + 8, previous)
    writeU32(target, at + 12, index)
    writeLong(target, sequence, at + SEQUENCE_AT)
    writeLong(target, record.slot, at + 24)
    target.set(payload, at + RECORD_HEADER_BYTES)
    if (tail !== null) target.set(tail, at + RECORD_HEADER_BYTES + payload.length)
    const check = checksum(target, options.seed, at + 4, at + CHECK_AT)
    writeU32(target, at + CHECK_AT, check)
    previous = checksum(target, check, at + RECORD_HEADER_BYTES, end)
    writeU32(target, at, previous)
    sequence += 1
    at = end
  })
  return { sequence, previous }
}

/** The record at offset `at`, or null if the bytes there are torn, damaged or stale. */
export function readRecordAt(
  bytes: Buffer,
  at: number,
  { seed, checksum }: Checking,
): WalRecord | null {
  if (at + RECORD_HEADER_BYTES > bytes.length) return null
  const end = at + RECORD_HEADER_BYTES + bytes.readUInt32LE(at + 4)
  if (end > bytes.length) return null
  const check = bytes.readUInt32LE(at + CHECK_AT)
  if (check !== checksum(bytes, seed, at + 4, at + CHECK_AT)) return null
  const crc = bytes.readUInt32LE(at)
  if (crc !== checksum(bytes, check, at + RECORD_HEADER_BYTES, end)) return null
  const sequence = readLong(bytes, at + SEQUENCE_AT)
  return {
    crc,
    previous: bytes.readUInt32LE(at + 8),
    sequence,
    batchStart: sequence - bytes.readUInt32LE(at + 12),
    slot: readLong(bytes, at + 24),
    payload: bytes.subarray(at + RECORD_HEADER_BYTES, end),
    end,
  }
}

function writeLong(target: Buffer, value: number, at: number): void {
  writeU32(target, at, value % HIGH)
  writeU32(target, at + 4, Math.floor(value / HIGH))
}

function readLong(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * HIGH
}
