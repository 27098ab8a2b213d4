// Encodes the status of a group's shards for a backup, in about ten bytes per shard.

import { ByteReader, ByteWriter, DecodeError } from '../../base/bytes.ts'
import { isAwaited, isServed, isWhole, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'

const STATUSES = ['gone', 'served', 'frozen', 'awaited', 'lost'] as const

export type ShardRow = {
  readonly shard: number
  readonly status: (typeof STATUSES)[number]
  /** The configuration in which the group last took the shard over. */
  readonly installed: number
  /** The other group of a move; 0 if there is none. */
  readonly peer: number
  readonly version: number
  /** The shard's clock, by which its keys expire, ms. */
  readonly time: number
  /** The number of keys; an estimate if the shard is large. */
  readonly keys: number
}

function statusOf(record: ShardState): ShardRow['status'] {
  // A recovered group does not know yet whether it has handed the shard over.
  if (isWhole(record) && record.isSuspended) return 'awaited'
  if (record.isLost && isWhole(record)) return isServed(record) ? 'lost' : 'gone'
  if (isWhole(record)) return isServed(record) ? 'served' : 'frozen'
  return isAwaited(record) ? 'awaited' : 'gone'
}

export function encodeShardTable(state: GroupState, micros: number): Uint8Array {
  const writer = new ByteWriter()
  for (const [shard, record] of state.shards) {
    writer.u8(STATUSES.indexOf(statusOf(record))).uint(shard)
    writer.uint(record.installed).uint(record.gid).uint(record.version)
    writer.uint(Math.max(0, state.timeAt(shard, micros))).uint(record.keys)
  }
  return writer.done()
}

export function* shardRows(table: Uint8Array): Generator<ShardRow> {
  const reader = new ByteReader(table)
  while (reader.remaining > 0) {
    const status = STATUSES[reader.u8()]
    if (status === undefined) throw new DecodeError('shard status')
    yield {
      status,
      shard: reader.uint(),
      installed: reader.uint(),
      peer: reader.uint(),
      version: reader.uint(),
      time: reader.uint(),
      keys: reader.uint(),
    }
  }
}
