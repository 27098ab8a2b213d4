// Backup files with given contents, made without a cluster.

import { BackupWriter } from '../../ops/procedures/backup/file-writer.ts'
import type { BackupRecord, Cut, Origin } from '../../ops/procedures/backup/records.ts'
import type { Snapshot } from '../../ops/procedures/backup/snapshot.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'

export const ORIGIN: Origin = { cluster: 'old', shards: 5, partitioner: 'hash' }
/** Of every shard at the cut. */
export const SHARD_TIME = 1_000_000

export function cutAt(at: number): Cut {
  return { at, config: 7, version: 500, times: new Array(ORIGIN.shards).fill(SHARD_TIME) }
}

export function del(text: string) {
  const key = Buffer.from(text).toString('latin1')
  return { type: 'delete', shard: shardOf(key, 'hash', ORIGIN.shards), key } as const
}

/** `ttlMs`: what the key has left at the cut. */
export function put(key: string, value: string | Uint8Array, ttlMs?: number) {
  const dueAt = ttlMs === undefined ? 0 : SHARD_TIME + ttlMs
  return { ...del(key), type: 'put', value: Buffer.from(value), dueAt } as const
}

export async function fill(writer: BackupWriter, records: Iterable<BackupRecord>, at: number) {
  await writer.write(records)
  return writer.finish(cutAt(at))
}

export async function writeBackup(path: string, records: Iterable<BackupRecord>, at = Date.now()) {
  await fill(await BackupWriter.toFile(path, ORIGIN), records, at)
  return path
}

/** key → value, both as byte strings. */
export async function stateOf(snapshot: Snapshot): Promise<Record<string, string>> {
  const state: Record<string, string> = {}
  for await (const records of snapshot.writes()) {
    for (const record of records) {
      if (record.type === 'delete') delete state[record.key]
      else state[record.key] = Buffer.from(record.value).toString('latin1')
    }
  }
  return state
}
