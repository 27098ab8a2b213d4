// Turns recorded samples into the series that the timeline draws per group and per shard.

import { gidsIn, pointsOf, type RecordedPoint, type Sample } from '../recorder/sample.ts'
import type { Heat } from './metrics-reader.ts'

export type GroupSeries = {
  readonly series: readonly { readonly gid: number; readonly points: readonly RecordedPoint[] }[]
  /** The number of groups that are left out. */
  readonly more: number
  readonly heat: readonly Heat[]
}

/** More lines than colours could not be told apart. */
const GROUPS_DRAWN = 9

/** The series of one group or, if `only` is null, of the busiest groups. */
export function groupSeriesOf(samples: readonly Sample[], only: number | null): GroupSeries {
  const gids = only === null ? gidsIn(samples) : [only]
  const series = gids
    .map(gid => ({ gid, points: pointsOf(samples, gid) }))
    .sort((one, other) => loadOf(other.points) - loadOf(one.points))
    .slice(0, GROUPS_DRAWN)
    .sort((one, other) => one.gid - other.gid)
  const heat = samples.map(({ since, at, shards }) => {
    const rates = new Map(Object.entries(shards).map(([shard, rate]) => [Number(shard), rate]))
    return { since, at, rates }
  })
  return { series, more: gids.length - series.length, heat }
}

function loadOf(points: readonly RecordedPoint[]): number {
  return points.reduce((sum, { instances }) => sum + (instances ?? 0), 0)
}
