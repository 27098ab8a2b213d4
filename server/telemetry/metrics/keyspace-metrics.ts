// The sources of families-keyspaces.ts.

import { type ClientRow, failuresOf, latencyOf } from '../../http/clients/client-report.ts'
import { EXCESS_WINDOW_SECONDS, type ExcessRow } from '../../http/clients/excess.ts'
import type { FrontReports } from '../../http/clients/front-reports.ts'
import type { Traffic } from '../../http/traffic.ts'
import type { KeyspaceFigures } from '../../shardkv/keyspaces/upkeep.ts'
import type { Grower } from '../../shardkv/kv/growth.ts'
import { topBy } from '../keys/key-report.ts'
import { type KEYSPACE_FAMILIES, KEYSPACE_SERIES_MAX } from './families-keyspaces.ts'
import { by, cachedFor, type SampleSource, type SourcesOf } from './metric-sources.ts'

export type KeyspaceNumbers = {
  readonly keyspaces: () => readonly KeyspaceFigures[]
  readonly growers: () => readonly Grower[]
  readonly traffic: Pick<Traffic, 'fronts' | 'excesses'>
  readonly nowMicros: () => number
}

type Watched = { readonly name: string; count: number; behindMs: number }

/** How long a reading is cached, so that all metrics of one scrape share it. */
const READING_MS = 50
/** So much work a second (shardkv/keyspaces/budget.ts) takes about a third of a leader's thread. */
const LEADER_WORK_MIN = 30_000

export function keyspaceSources(
  numbers: KeyspaceNumbers,
): SourcesOf<keyof typeof KEYSPACE_FAMILIES> {
  const { keyspaces: served, traffic } = numbers
  const { fronts } = traffic
  const rows = cachedFor(READING_MS, () => fronts.keyspaces.activeRows())
  const highest = (score: (row: ClientRow) => number, read = score): SampleSource =>
    sourceOf(() => topBy(rows(), score, KEYSPACE_SERIES_MAX), read)
  const fullest = cachedFor(READING_MS, () => {
    // A series must not come twice, whatever names the headers have.
    const byName = new Map(served().map(one => [one.name, one]))
    const rank = ({ isClosed, bytes, quota }: KeyspaceFigures): number =>
      Number(isClosed) + (1 + bytes) / quota
    return topBy([...byName.values()], rank, KEYSPACE_SERIES_MAX)
  })
  const watched = cachedFor(READING_MS, () => watchedIn(fronts))
  return {
    keyspace_revision: sourceOf(fullest, one => one.revision),
    keyspace_bytes: sourceOf(fullest, one => one.bytes),
    keyspace_quota_bytes: sourceOf(fullest, one => one.quota),
    keyspace_closed: sourceOf(fullest, one => Number(one.isClosed)),
    keyspace_leases: sourceOf(fullest, one => one.leases),
    keyspace_requests_per_second: highest(row => row.requests),
    keyspace_failures_per_second: highest(failuresOf),
    keyspace_throughput_bytes: highest(row => row.bytesIn + row.bytesOut),
    keyspace_latency_p99_seconds: highest(
      row => (latencyOf(row, 0.99) === null ? 0 : row.requests),
      row => latencyOf(row, 0.99) ?? 0,
    ),
    tenant_over_share_seconds: () =>
      topBy(excessesIn(numbers), row => row.seconds, KEYSPACE_SERIES_MAX).map(row => ({
        labels: { kind: row.kind, tenant: row.name, resource: row.resource },
        value: row.seconds,
      })),
    keyspace_watchers: sourceOf(watched, one => one.count),
    keyspace_watch_lag_seconds: sourceOf(watched, one => one.behindMs / 1000),
  }
}

/** The leader's own causes hold for the whole window, since they are already sums over time. */
function excessesIn({
  traffic,
  growers,
  keyspaces,
  nowMicros,
}: KeyspaceNumbers): readonly ExcessRow[] {
  const seconds = EXCESS_WINDOW_SECONDS
  const filling = growers().filter(
    ({ refusedAt }) => nowMicros() - (refusedAt ?? 0) < 1e6 * seconds,
  )
  const served = keyspaces()
  const allWork = served.reduce((sum, { work }) => sum + work, 0)
  const busiest = served.filter(({ work }) => work > Math.max(LEADER_WORK_MIN, 0.75 * allWork))
  return [
    ...traffic.excesses.recent(),
    ...filling.map(({ kind, name }) => ({ kind, name, resource: 'disk', seconds }) as const),
    ...busiest.map(
      ({ name }) => ({ kind: 'keyspace', name, resource: 'leader', seconds }) as const,
    ),
  ]
}

function watchedIn(fronts: FrontReports): readonly Watched[] {
  const sums = new Map<string, Watched>()
  for (const { keyspace: name, count, behindMs } of fronts.watchers()) {
    const sum = sums.get(name) ?? { name, count: 0, behindMs: 0 }
    sum.count += count
    sum.behindMs = Math.max(sum.behindMs, behindMs)
    sums.set(name, sum)
  }
  return [...sums.values()]
    .sort((one, other) => other.behindMs - one.behindMs || other.count - one.count)
    .slice(0, KEYSPACE_SERIES_MAX)
}

function sourceOf<Row extends { readonly name: string }>(
  rows: () => readonly Row[],
  read: (row: Row) => number,
): SampleSource {
  return () =>
    by(
      'keyspace',
      rows().map(row => [row.name, read(row)]),
    )
}
