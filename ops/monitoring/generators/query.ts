// Building blocks for the PromQL of panels, which filter by the dashboard's variables. `cluster`,
// `role`, `group` and `replica` are target labels (see prometheus-config.ts), so every metric has
// them.

import type { FamilyName } from '../../../server/telemetry/metrics/metric-catalog.ts'
import { PREFIX } from '../../../server/telemetry/metrics/metric-family.ts'
import type { RecordedName } from '../alerts/recording-rules.ts'

/** A Shardglass metric without its prefix, or a series of prom-client or Prometheus. */
export type SeriesName =
  | FamilyName
  | `${FamilyName}_${'bucket' | 'sum' | 'count'}`
  | `${'process' | 'nodejs'}_${string}`
  | 'up'
  | RecordedName

const SELECTED =
  'cluster="$cluster", role=~"$role", group=~"$group", replica=~"$replica", instance=~"($machine)(:[0-9]+)?"'
const WINDOW = '$__rate_interval'

/** A metric's series for the replicas that the variables select. */
export function selected(metric: SeriesName, matchers = ''): string {
  return `${exported(metric)}{${matchers === '' ? SELECTED : `${SELECTED}, ${matchers}`}}`
}

/** A metric's series for the whole cluster, ignoring the other variables. */
export function inCluster(metric: SeriesName, matchers = ''): string {
  return `${exported(metric)}{cluster="$cluster"${matchers === '' ? '' : `, ${matchers}`}}`
}

/** The full name of a series, with the prefix if it has one. */
export function exported(metric: SeriesName): string {
  return /^(?:process|nodejs)_|^up$|:/.test(metric) ? metric : PREFIX + metric
}

/** A counter's per-second rate. */
export function rateOf(metric: SeriesName, matchers = ''): string {
  return `rate(${selected(metric, matchers)}[${WINDOW}])`
}

/** Sums `expr` by the comma-separated `labels`, or to a single total if `labels` is empty. */
export function sumBy(labels: string, expr: string): string {
  return labels === '' ? `sum(${expr})` : `sum by (${labels}) (${expr})`
}

export function maxBy(labels: string, expr: string): string {
  return labels === '' ? `max(${expr})` : `max by (${labels}) (${expr})`
}

/**
 * The ten series of `expr` that are highest over the board's time range. A plain `topk` chooses anew
 * at each step, and so draws every series that was ever among the ten.
 */
export function topOf(labels: string, expr: string): string {
  return `(${expr}) and on (${labels}) topk(10, sum_over_time((${expr})[$__range:$__interval] @ end()))`
}

/** The state of a replica that cannot be scraped, as an entry of `Panel.words`. */
export const DOWN = [-2, 'down', 'dark-red'] as const

/** Returns `expr` as one state per replica. A dead replica gets `DOWN` instead of a gap. */
export function stateOrDown(expr: string): string {
  const down = `(${selected('up', 'role=~"shardmaster|shardkv"')} == 0) + ${DOWN[0]}`
  return maxBy('role, group, replica', `(${expr}) or ${down}`)
}

/** A histogram's quantile over the selected replicas, grouped by the labels in `by`. */
export function quantileOf(
  quantile: number,
  histogram: FamilyName,
  options: { readonly by?: string; readonly matchers?: string } = {},
): string {
  const { by = '', matchers = '' } = options
  const labels = by === '' ? 'le' : `le, ${by}`
  const buckets = rateOf(`${histogram}_bucket`, matchers)
  return `histogram_quantile(${quantile}, ${sumBy(labels, buckets)})`
}

/** A histogram's mean, grouped by the labels in `by`. */
export function meanOf(histogram: FamilyName, by: string): string {
  const sum = sumBy(by, rateOf(`${histogram}_sum`))
  return `${sum} / ${sumBy(by, rateOf(`${histogram}_count`))}`
}

/** For heat maps: the per-second rate of each bucket. */
export function bucketsOf(histogram: FamilyName, matchers = ''): string {
  return sumBy('le', rateOf(`${histogram}_bucket`, matchers))
}
