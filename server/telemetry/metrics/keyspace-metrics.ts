// The sources of families-keyspaces.ts.

import type { FrontReports } from '../../http/clients/front-reports.ts'
import type { KeyspaceFigures } from '../../shardkv/keyspaces/upkeep.ts'
import { topBy } from '../keys/key-report.ts'
import { type KEYSPACE_FAMILIES, KEYSPACE_SERIES_MAX } from './families-keyspaces.ts'
import { by, cachedFor, type SampleSource, type SourcesOf } from './metric-sources.ts'

type Watched = { readonly name: string; count: number; behindMs: number }

/** How long a reading is cached, so that all metrics of one scrape share it. */
const READING_MS = 50

export function keyspaceSources(
  served: () => readonly KeyspaceFigures[],
  fronts: FrontReports,
): SourcesOf<keyof typeof KEYSPACE_FAMILIES> {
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
    keyspace_watchers: sourceOf(watched, one => one.count),
    keyspace_watch_lag_seconds: sourceOf(watched, one => one.behindMs / 1000),
  }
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
