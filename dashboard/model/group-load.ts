// The load of each group. Any node forwards any request, so it counts for the shard's owner.

import { SHARD_SERIES_MAX } from '../../server/telemetry/metrics/metric-family.ts'
import type { ClusterReader } from './cluster-reader.ts'
import type { GroupView } from './groups.ts'

/** Whether the nodes count operations by shard, which attributes them to the shard's owner. */
export function isLoadByOwner({ view }: ClusterReader): boolean {
  return view.config !== null && view.config.shards.length <= SHARD_SERIES_MAX
}

/** Operations per second on the group's shards, or else the requests for them, failed ones too. */
export function loadOf({ gid, assigned }: GroupView, reader: ClusterReader): number | null {
  const received = reader.metrics.of(gid).at(-1)?.requests ?? null
  if (received === null || !isLoadByOwner(reader)) return received
  const rates = reader.metrics.heat.at(-1)?.rates
  return assigned.reduce((sum, shard) => sum + (rates?.get(shard) ?? 0), 0)
}
