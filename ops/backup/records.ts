// What a backup consists of: records that, replayed in order, give the state of a cluster at one cut. They do not
// depend on the store's format or on the processor. docs/reference/formats.md describes their bytes.

import {
  ByteReader,
  type ByteString,
  type ByteWriter,
  DecodeError,
} from '../../server/base/bytes.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../server/base/limits.ts'
import type { Partitioner } from '../../server/shardmaster/config.ts'

/** The cluster that was backed up. */
export type Origin = {
  readonly cluster: string
  readonly shards: number
  readonly partitioner: Partitioner
}

/** One instant of the whole cluster. */
export type Cut = {
  /** Wall time, ms since 1970. */
  readonly at: number
  readonly config: number
  /** The highest version of any shard. */
  readonly version: number
  /** shard → its own time at the cut, in the ms of `dueAt`. */
  readonly times: readonly number[]
}

export type KeyRecord = {
  readonly shard: number
  readonly key: ByteString
} & (
  | {
      readonly type: 'put'
      readonly value: Uint8Array
      /** When the key expires, in ms of its shard's time; 0: never. */
      readonly dueAt: number
    }
  | { readonly type: 'delete' }
)

export type BackupRecord =
  | KeyRecord
  /** All earlier records of the shard are void, also those of earlier files. */
  | { readonly type: 'rescan'; readonly shard: number }

const KINDS = ['put', 'delete', 'rescan'] as const

export function writeRecord(writer: ByteWriter, record: BackupRecord): void {
  writer.u8(KINDS.indexOf(record.type)).uint(record.shard)
  if (record.type !== 'rescan') writer.byteString(record.key)
  if (record.type === 'put') writer.uint(record.dueAt).bytes(record.value)
}

/** Values are views on `block`. */
export function readRecords(block: Uint8Array, shards: number): readonly BackupRecord[] {
  const reader = new ByteReader(block)
  const records: BackupRecord[] = []
  while (reader.remaining > 0) records.push(readRecord(reader, shards))
  return records
}

export function readRecord(reader: ByteReader, shards: number): BackupRecord {
  const kind = reader.u8()
  const type = KINDS[kind]
  if (type === undefined) throw new DecodeError(`a record of the unknown kind ${kind}`)
  const shard = reader.uint()
  if (shard >= shards) throw new DecodeError(`a record of shard ${shard}, of only ${shards}`)
  if (type === 'rescan') return { type, shard }
  const key = reader.byteString()
  if (key === '' || key.length > KEY_BYTES_MAX) throw new DecodeError('a key of invalid length')
  if (type === 'delete') return { type, shard, key }
  const dueAt = reader.uint()
  const value = reader.bytes()
  if (value.length > VALUE_BYTES_MAX) throw new DecodeError('a value that is too large')
  return { type, shard, key, value, dueAt }
}
