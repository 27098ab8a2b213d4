// The format in which a replica sends its writes to the archive. A body is any number of batches:
//
//   batch  = format (1), gid, secret id (4), epoch, token names, length, records
//   record = key hash (6), token (2), kind and shard (4), version (8), slot (8), time in ms (8)
//
// Records have a fixed size, so that neither side makes an object per write. A record of the kind
// `rows` has its number of versions in place of the hash.

import { ByteReader, ByteWriter, DecodeError } from '../../base/bytes.ts'
import type { WriteKind } from '../../shardkv/kv/write-feed.ts'

export const WRITES_PATH = '/v1/archive/writes'
export const WRITES_BODY_BYTES_MAX = 4 * 1024 * 1024

const FORMAT = 1
export const RECORD_BYTES = 36
/** The offsets of a record's fields. `token` counts the batch's names from 1; 0 is unknown. */
export const FIELD = { token: 6, kind: 8, version: 12, slot: 20, time: 28 } as const

/** The archive stores these codes, so they never change. */
export const KIND_CODES: Readonly<Record<WriteKind, number>> = {
  put: 0,
  delete: 1,
  puthash: 2,
  touch: 3,
  add: 4,
  expire: 5,
  restore: 6,
  'restore-delete': 7,
  rows: 8,
  import: 9,
}
/**
 * Added to the code of a put or delete that also accounts for the version before its own. In a
 * keyspace that is the index row of the change before, so most changes need one record and not two.
 */
export const AFTER_ROW = 10
/** Added to the code of a transaction's write. */
export const IN_TRANSACTION = 16
export const KINDS_END = 32

/** What all writes of a batch share. */
export type WriteSource = {
  readonly gid: number
  readonly secretId: number
  readonly epoch: number
}

export type WriteBatch = WriteSource & {
  readonly tokens: readonly string[]
  readonly records: Buffer
}

export function encodeBatch({ gid, secretId, epoch, tokens, records }: WriteBatch): Buffer {
  const writer = new ByteWriter().u8(FORMAT).uint(gid).u32(secretId).uint(epoch).uint(tokens.length)
  for (const name of tokens) writer.text(name)
  return Buffer.concat([writer.uint(records.length).done(), records])
}

/** Throws DecodeError. The records are not examined: see `checkRecords`. */
export function decodeBatches(body: Uint8Array): readonly WriteBatch[] {
  const reader = new ByteReader(body)
  const batches: WriteBatch[] = []
  while (reader.remaining > 0) {
    if (reader.u8() !== FORMAT) throw new DecodeError('unknown format')
    const source = { gid: reader.uint(), secretId: reader.u32(), epoch: reader.uint() }
    const tokens: string[] = []
    for (let left = reader.uint(); left > 0; left--) tokens.push(reader.text())
    batches.push({ ...source, tokens, records: reader.bytes() })
  }
  return batches
}

/** Bounds slots and times, so that their differences can be stored with a flag. */
const COUNTER_END = 2 ** 48

/** Throws DecodeError unless all fields are in range. */
export function checkRecords({ records, tokens }: WriteBatch): void {
  if (records.length % RECORD_BYTES !== 0) throw new DecodeError('incomplete record')
  const view = viewOf(records)
  const isBelow = (at: number, end: number): boolean => {
    const value = view.getFloat64(at, true)
    return Number.isInteger(value) && value >= 0 && value < end
  }
  for (let at = 0; at < records.length; at += RECORD_BYTES) {
    const isValid =
      view.getUint16(at + FIELD.token, true) <= tokens.length &&
      view.getUint8(at + FIELD.kind) < KINDS_END &&
      isBelow(at + FIELD.version, 2 ** 53) &&
      isBelow(at + FIELD.slot, COUNTER_END) &&
      isBelow(at + FIELD.time, COUNTER_END)
    if (!isValid) throw new DecodeError('record out of range')
  }
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}
