// The body of `GET /v1/top`, and what counts as a hot or a contended key.

import { anyInteger, anyList, anyText } from '../../base/lenient-schema.ts'
import { described, measured, object, optional, type ValueOf } from '../../base/schema.ts'

/** All statistics are means over this window. */
export const KEY_WINDOW_SECONDS = 10
export const TOP_LIMIT = 10
export const TOP_LIMIT_MAX = 100

/**
 * A key is hot when it reaches both thresholds. `share` is its fraction of the node's operations on
 * keys.
 */
export const HOT_KEY = { operationsPerSecond: 200, share: 0.5 } as const
/** A key is contended when it reaches either threshold. */
export const CONTENDED_KEY = { conflictsPerSecond: 10, waiters: 2 } as const

export const FIGURES = ['reads', 'writes', 'conflicts', 'lockWaits', 'waiters'] as const

/** The activity of a key or shard. */
export type Stats = Record<(typeof FIGURES)[number], number>

const shardFields = {
  shard: anyInteger,
  reads: described(measured, 'per second, estimated from a sample'),
  writes: described(measured, 'per second, estimated from a sample'),
  conflicts: described(measured, 'version checks lost to another writer, per second'),
  lockWaits: described(measured, "waits for a transaction's lock, per second"),
  waiters: described(measured, 'mean number of requests waiting for such a lock'),
}
const keyspace = optional(described(anyText, 'set for an etcd key, which reads keyspace:key'))
const keyRows = anyList(object({ key: anyText, keyspace, ...shardFields }))

export const keyReport = object({
  seconds: measured,
  shards: anyList(object(shardFields)),
  hottest: keyRows,
  contended: keyRows,
})
export type KeyReport = ValueOf<typeof keyReport>
export type ShardStats = KeyReport['shards'][number]
export type KeyStats = KeyReport['hottest'][number]

export function emptyStats(): Stats {
  return { reads: 0, writes: 0, conflicts: 0, lockWaits: 0, waiters: 0 }
}

export function addStats(sum: Stats, more: Readonly<Stats>, factor = 1): void {
  sum.reads += more.reads * factor
  sum.writes += more.writes * factor
  sum.conflicts += more.conflicts * factor
  sum.lockWaits += more.lockWaits * factor
  sum.waiters += more.waiters * factor
}

export function operationsOf({ reads, writes }: Readonly<Stats>): number {
  return reads + writes
}

/** A score that reaches 1 when the key counts as contended. */
export function contentionOf({ conflicts, waiters }: Readonly<Stats>): number {
  return Math.max(conflicts / CONTENDED_KEY.conflictsPerSecond, waiters / CONTENDED_KEY.waiters)
}

/** The rows with the highest scores above 0, highest first. */
export function topBy<Row>(
  rows: readonly Row[],
  score: (row: Row) => number,
  limit: number,
): readonly Row[] {
  return rows
    .filter(row => score(row) > 0)
    .sort((one, other) => score(other) - score(one))
    .slice(0, limit)
}

/** Formats an estimate with about two significant digits, since sampling is no more precise. */
export function figureText(value: number): string {
  if (value > 0 && value < 0.05) return '<0.1'
  return String(Number(value < 10 ? value.toFixed(1) : value.toPrecision(2)))
}
