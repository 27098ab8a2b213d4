// The batches in which a backup is loaded into a group, and the group's response. Batches form a
// sequence by their positions. So a retry or a late duplicate has no effect, and a restore can
// resume at the position that the group reports.

import { ByteReader, type ByteString, type ByteWriter, DecodeError } from '../../base/bytes.ts'
import { limitsOf } from '../../base/keyspace-rows.ts'
import { SHARDS_MAX, TTL_MS_MAX } from '../../base/limits.ts'
import {
  anyObject,
  bytes,
  flag,
  list,
  object,
  optional,
  uint,
  type ValueOf,
  variant,
} from '../../base/schema.ts'

/** A batch is sent once it has this many bytes, and may exceed them by one entry. */
export const BATCH_BYTES = 512 * 1024
/** A batch is applied in one step, which must be much shorter than an election timeout. */
export const BATCH_ENTRIES_MAX = 2_000

export type RestoreEntry = {
  readonly key: ByteString
  /** Null: delete the key. */
  readonly value: Uint8Array | null
  /** The key's remaining TTL at the backup's cut; 0: the key does not expire. */
  readonly ttlMs: number
}

export type RestoreBatch = {
  /**
   * The configuration that began the restore of the cluster; 0 if only lost shards are restored.
   */
  readonly since: number
  /** The batch is applied only if the group is at this position. */
  readonly after: number
  /**
   * The group's position after the batch. If it equals `after`, the batch only requests the status.
   */
  readonly upTo: number
  /** The time since the backup's cut, which is subtracted from TTLs. */
  readonly elapsedMs: number
  /** Lost shards that an interrupted restore has left keys in. The batch deletes some of them. */
  readonly clear: readonly number[]
  /** The entries, each encoded by `writeEntry`. */
  readonly entries: Uint8Array
}

export type RestoreRequest = RestoreBatch & { readonly type: 'restore'; readonly gid: number }

export type RestoreCommand =
  /** `time`: the group's time as its leader measured it. */
  | { readonly type: 'restore'; readonly batch: RestoreBatch; readonly time: number }
  /** Deletes the next keys of an abandoned restore. */
  | { readonly type: 'discardRestore' }

export type RestoreReply = { readonly type: 'restoreStatus'; readonly status: RestoreStatus }

export const restoreRequest = variant<Omit<RestoreRequest, 'type'>>({
  gid: uint,
  since: uint,
  after: uint,
  upTo: uint,
  elapsedMs: uint,
  clear: list(uint, SHARDS_MAX),
  entries: bytes,
})

const lostShard = object({ shard: uint, isEmpty: flag })

/** The group's status after a batch, whether or not the batch was applied. */
export const restoreStatus = object({
  config: uint,
  position: uint,
  /** The group has no keys, and no transaction that could create one. */
  isEmpty: flag,
  /** No shard is moving or being recovered, and no abandoned restore is being discarded. */
  isSettled: flag,
  /** A follower is far behind: the sender should slow down. */
  hasStraggler: flag,
  lost: list({ ...lostShard, json: anyObject.json }, SHARDS_MAX),
  /** The group loads the rows of keyspaces. Missing below cluster version 6. */
  takesKeyspaces: optional(flag),
  /** In response to a probe: the load of a keyspace keeps its leases. Missing below version 7. */
  keepsLeases: optional(flag),
  /** In response to a probe: a keyspace is the first thing found in the group (remains.ts). */
  hasKeyspaces: optional(flag),
})
export type RestoreStatus = ValueOf<typeof restoreStatus>

/** A batch that changes nothing. */
export function probe(since: number): RestoreBatch {
  return { since, after: 0, upTo: 0, elapsedMs: 0, clear: [], entries: new Uint8Array(0) }
}

export function writeBatch(writer: ByteWriter, batch: RestoreBatch): ByteWriter {
  writer.uint(batch.since).uint(batch.after).uint(batch.upTo).uint(batch.elapsedMs)
  writer.uint(batch.clear.length)
  for (const shard of batch.clear) writer.uint(shard)
  return writer.bytes(batch.entries)
}

export function readBatch(reader: ByteReader): RestoreBatch {
  const range = { since: reader.uint(), after: reader.uint(), upTo: reader.uint() }
  const elapsedMs = reader.uint()
  const clear: number[] = []
  for (let left = reader.uint(); left > 0; left--) clear.push(reader.uint())
  return { ...range, elapsedMs, clear, entries: reader.bytes() }
}

export function writeEntry(writer: ByteWriter, { key, value, ttlMs }: RestoreEntry): void {
  writer.byteString(key).u8(value === null ? 0 : 1)
  if (value !== null) writer.uint(ttlMs).bytes(value)
}

/** Decodes a batch's entries; null if they are malformed. Values are views of `encoded`. */
export function readEntries(encoded: Uint8Array): readonly RestoreEntry[] | null {
  const reader = new ByteReader(encoded)
  const entries: RestoreEntry[] = []
  try {
    while (reader.remaining > 0) {
      const key = reader.byteString()
      if (reader.u8() === 0) entries.push({ key, ttlMs: 0, value: null })
      else entries.push({ key, ttlMs: reader.uint(), value: reader.bytes() })
    }
    return entries
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

export function isWithinLimits({ key, value, ttlMs }: RestoreEntry): boolean {
  const limits = limitsOf(key)
  return key.length <= limits.key && (value?.length ?? 0) <= limits.value && ttlMs <= TTL_MS_MAX
}
