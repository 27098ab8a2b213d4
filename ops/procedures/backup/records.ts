// What a backup consists of: records that, replayed in order, give the state of a cluster at one
// cut. They do not depend on the store's format or on the processor. docs/reference/formats.md
// describes their bytes.

import {
  ByteReader,
  type ByteString,
  type ByteWriter,
  DecodeError,
} from '../../../server/base/bytes.ts'
import { isRow, limitsOf } from '../../../server/base/keyspace-rows.ts'
import { hasPermissions, isNative, type TokenList, tokenList } from '../../../server/base/tokens.ts'
import type { InventoryTaker } from '../../../server/shardkv/inventory.ts'
import type { Partitioner } from '../../../server/shardmaster/config/config.ts'
import type { ClusterIdentity } from '../../../server/shardmaster/config/identity.ts'
import { fromJson } from '../../../server/shardmaster/config/schema.ts'

/** The cluster that was backed up. */
export type Origin = {
  readonly cluster: string
  readonly shards: number
  readonly partitioner: Partitioner
  /** The cluster's identity. Missing if it had none, or shardctl was older than 0.4.0. */
  readonly identity?: ClusterIdentity
  /** The cluster whose backup was restored into this one: see `clusterKey`. */
  readonly restoredFrom?: string
}

/** One instant of the whole cluster. */
export type Cut = {
  /** The cluster's wall time, ms since 1970. */
  readonly at: number
  /**
   * The same instant by the clock of the machine that made the backup, for diagnosis. Missing
   * before 0.4.0.
   */
  readonly localAt?: number
  readonly config: number
  /** The highest version of any shard. */
  readonly version: number
  /** Shard → the shard's own time at the cut, on the same scale as `dueAt`. */
  readonly times: readonly number[]
  /** The number of put records in this file and the chain's earlier files. Missing before 0.4.0. */
  readonly puts?: number
  /** The cut time of the chain's latest file, up to this one, that has a `tokens` record. */
  readonly tokensAt?: number
  /** What the guards need to know without a private key. Missing before 0.7.0. */
  readonly holdings?: Holdings
  /** Only in the backup of a data directory: the shards that it holds. Of the others it knows nothing. */
  readonly heldShards?: readonly number[]
}

/** The part of a backup's inventory (shardkv/inventory.ts) that is stored with its cut. */
export type Holdings = {
  /** Whether this cut, or an earlier one of its chain, can bring any key back. */
  readonly hasKeys: boolean
  /** Only in a full backup: the ids of the keyspaces whose keys it can bring back. */
  readonly keyspaces?: readonly number[]
  /** The time of the oldest backup from which a keyspace is still being restored. */
  readonly restoringFrom?: number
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
  /** Voids all earlier records of the shard, including those in earlier files. */
  | { readonly type: 'rescan'; readonly shard: number }
  /** All of the cluster's token hashes and revocations. */
  | { readonly type: 'tokens'; readonly tokens: TokenList }

/**
 * The repeated kinds are for the rows of keyspaces, and for tokens of which some have permissions. An
 * earlier release refuses them, where it would take a row for a native key, or drop the permissions.
 */
const KINDS = ['put', 'delete', 'rescan', 'tokens', 'put', 'delete', 'tokens'] as const

export function writeRecord(writer: ByteWriter, record: BackupRecord): void {
  const isLater =
    record.type === 'tokens'
      ? record.tokens.entries.some(hasPermissions)
      : isKeyRecord(record) && isRow(record.key)
  writer.u8(isLater ? KINDS.lastIndexOf(record.type) : KINDS.indexOf(record.type))
  if (record.type === 'tokens') return void writer.json(record.tokens)
  writer.uint(record.shard)
  if (record.type !== 'rescan') writer.byteString(record.key)
  if (record.type === 'put') writer.uint(record.dueAt).bytes(record.value)
}

/** Decodes a block of records. Their values share memory with `block`. */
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
  if (type === 'tokens') return { type, tokens: fromJson(tokenList, reader.json()) }
  const shard = reader.uint()
  if (shard >= shards) throw new DecodeError(`a record of shard ${shard}, of only ${shards}`)
  if (type === 'rescan') return { type, shard }
  const key = reader.byteString()
  const limits = limitsOf(key)
  if (key === '' || key.length > limits.key) throw new DecodeError('a key of invalid length')
  if (type === 'delete') return { type, shard, key }
  const dueAt = reader.uint()
  const value = reader.bytes()
  if (value.length > limits.value) throw new DecodeError('a value that is too large')
  return { type, shard, key, value, dueAt }
}

export function addToInventory(taker: InventoryTaker, record: BackupRecord): void {
  if (record.type === 'rescan') taker.clear(record.shard)
  else if (isKeyRecord(record))
    taker.add(record.shard, record.key, record.type === 'put' ? record.value : null)
}

export function isOfKeyspaces(record: BackupRecord): boolean {
  if (record.type === 'tokens') return !record.tokens.entries.every(isNative)
  return isKeyRecord(record) && isRow(record.key)
}

export function isKeyRecord(record: BackupRecord): record is KeyRecord {
  return record.type === 'put' || record.type === 'delete'
}
