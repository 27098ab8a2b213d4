// What clients experience, summed over groups: the figures of the overview and the timeline.

import { type Measurement, type Sample, valuesOf } from '../recorder/sample.ts'

/** Rates are per second. Latencies are those of the slowest group, in seconds. Null is unknown. */
export type TrafficPoint = {
  readonly since: number
  readonly at: number
  readonly requests: number | null
  /** Requests that failed through a fault of the cluster. */
  readonly failed: number | null
  /** Requests that were refused because of their token. */
  readonly refused: number | null
  /** Failures of the remaining classes (server/http/clients/endings.ts). */
  readonly rejected: number | null
  readonly unserved: number | null
  readonly dropped: number | null
  /** The failures of all classes together. */
  readonly errors: number | null
  readonly p50: number | null
  readonly p99: number | null
  /** The latency of the dashboard's probes. */
  readonly probe: number | null
  /** The fraction of probes that failed. */
  readonly probeFailed: number | null
}

/** The traffic of one group or, if `gid` is null, of the cluster. */
export function trafficOf(sample: Sample, gid: number | null): TrafficPoint {
  // Most requests to the shardmasters are the cluster's own, so they are left out. Their refusals
  // count, because a Clerk with a bad token gets no further than the shardmasters.
  const { 0: _shardmasters, ...groups } = sample.groups
  const clients = gid === null ? { ...sample, groups } : sample
  const of = (from: Sample, name: Measurement, combine: typeof sum): number | null => {
    const values = valuesOf(from, name, gid)
    return values.length === 0 ? null : combine(values)
  }
  const failed = of(clients, 'failed', sum)
  const refused = of(sample, 'refused', sum)
  const others = {
    rejected: of(clients, 'rejected', sum),
    unserved: of(clients, 'unserved', sum),
    dropped: of(clients, 'dropped', sum),
  }
  const errors = sum([failed, refused, ...Object.values(others)].map(rate => rate ?? 0))
  return {
    since: sample.since,
    at: sample.at,
    requests: of(clients, 'requests', sum),
    failed,
    refused,
    ...others,
    errors: failed === null ? errors || null : errors,
    p50: of(clients, 'p50', max),
    p99: of(clients, 'p99', max),
    probe: of(sample, 'probe', max),
    probeFailed: of(sample, 'probeFailed', values => sum(values) / values.length),
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function max(values: readonly number[]): number {
  return Math.max(...values)
}
