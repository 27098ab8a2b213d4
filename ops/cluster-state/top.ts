// The busiest shards and keys of a cluster, summed over each node's `/v1/top`. Only the replica
// that serves an operation counts it, so the sum stays right across stale reads, elections and
// moves.

import type { NodeCall } from '../../server/client/connection/call-node.ts'
import {
  addStats,
  contentionOf,
  KEY_WINDOW_SECONDS,
  type KeyReport,
  type KeyStats,
  keyReport,
  operationsOf,
  type ShardStats,
  TOP_LIMIT_MAX,
  topBy,
} from '../../server/telemetry/keys/key-report.ts'
import { type Coverage, readReports } from './node-reports.ts'

export type Top = KeyReport & Coverage

export type TopQuery = { readonly limit: number; readonly shard?: number | undefined }

/** Queries all nodes and sums their reports. Never rejects: nodes that fail go into `missing`. */
export async function readTop(
  urls: readonly string[],
  { limit, shard }: TopQuery,
  call: Omit<NodeCall, 'path'>,
): Promise<Top> {
  // Ask for extra rows: a key that just misses each node's top list may make the summed list.
  const rows = Math.min(2 * limit, TOP_LIMIT_MAX)
  const path = `/v1/top?limit=${rows}${shard === undefined ? '' : `&shard=${shard}`}`
  const { reports, missing } = await readReports(urls, { ...call, path }, keyReport)
  const shards = sumBy(
    reports.flatMap(one => one.shards),
    row => row.shard,
  )
  const keys = sumBy(reports.flatMap(keysOf), idOf)
  return {
    seconds: KEY_WINDOW_SECONDS,
    shards: topBy(shards, row => operationsOf(row) + row.lockWaits, limit),
    hottest: topBy(keys, operationsOf, limit),
    contended: topBy(keys, contentionOf, limit),
    nodes: reports.length,
    missing,
  }
}

/** The report's keys without duplicates, since a key may be in both lists. */
function keysOf({ hottest, contended }: KeyReport): readonly KeyStats[] {
  return [...new Map([...hottest, ...contended].map(row => [idOf(row), row])).values()]
}

/** A native key may read like one of a keyspace. */
function idOf({ keyspace = '', key }: KeyStats): string {
  return `${keyspace} ${key}`
}

function sumBy<Row extends ShardStats>(
  rows: readonly Row[],
  identify: (row: Row) => string | number,
): readonly Row[] {
  const sums = new Map<string | number, Row>()
  for (const row of rows) {
    const sum = sums.get(identify(row))
    if (sum === undefined) sums.set(identify(row), { ...row })
    else addStats(sum, row)
  }
  return [...sums.values()]
}
