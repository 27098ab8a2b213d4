// The definition of a metric family, and histogram buckets. Names follow Prometheus: one prefix,
// the base unit last, `_total` only on counters, and a meaningful sum over all labels. Service
// discovery adds the target's labels (cluster, role, group, replica), so no family repeats them.

import { powers } from '../../base/histogram.ts'

export {
  LATENCY_SECONDS as LATENCY,
  ROUND_TRIP_SECONDS as ROUND_TRIP,
} from '../../base/histogram.ts'

export const PREFIX = 'shardglass_'

/** The kinds of process that export metrics. */
export type ProcessKind = 'shardmaster' | 'shardkv' | 'archive' | 'dashboard' | 'agent'

/**
 * A label's values: a fixed list, or a bound on their number if they are known only at run time.
 */
export type LabelValues = readonly string[] | { readonly bound: string; readonly max: number }

export type FamilyType = 'counter' | 'gauge' | 'histogram'

export type Family = {
  readonly type: FamilyType
  readonly help: string
  /** The kinds of process that export this family. */
  readonly on: readonly ProcessKind[]
  /** Label → its values. */
  readonly labels: Readonly<Record<string, LabelValues>>
  /** A histogram's upper bounds, ascending; empty for other types. */
  readonly buckets: readonly number[]
  /** Whether the buckets carry exemplars, which are ids of exported traces. */
  readonly hasExemplars: boolean
  /**
   * The series to export as 0 from the first scrape, for each kind of process. A counter needs this
   * if it has too many label combinations to export them all (see `withZeros`).
   */
  readonly fromStart?: Readonly<Partial<Record<ProcessKind, Labels>>>
}

export const NODES = ['shardmaster', 'shardkv'] as const
export const MASTERS = ['shardmaster'] as const
export const GROUPS = ['shardkv'] as const
export const ARCHIVE = ['archive'] as const

type On<Type extends FamilyType, Kinds extends readonly ProcessKind[]> = Family & {
  readonly type: Type
  readonly on: Kinds
}
type Labels = Readonly<Record<string, LabelValues>>

export function counter<const Kinds extends readonly ProcessKind[]>(
  on: Kinds,
  help: string,
  labels: Labels = {},
): On<'counter', Kinds> {
  return { type: 'counter', on, help, labels, buckets: [], hasExemplars: false }
}

export function gauge<const Kinds extends readonly ProcessKind[]>(
  on: Kinds,
  help: string,
  labels: Labels = {},
): On<'gauge', Kinds> {
  return { type: 'gauge', on, help, labels, buckets: [], hasExemplars: false }
}

export function histogram<const Kinds extends readonly ProcessKind[]>(
  on: Kinds,
  buckets: readonly number[],
  help: string,
  labels: Labels = {},
): On<'histogram', Kinds> {
  return { type: 'histogram', on, help, labels, buckets, hasExemplars: false }
}

/**
 * Exports these series of a counter at 0 from the start. A series that first appears with a value
 * shows no increase, so an alert rule would miss its first events.
 */
export function withZeros<Kind extends Family>(
  family: Kind,
  fromStart: NonNullable<Family['fromStart']>,
): Kind {
  return { ...family, fromStart }
}

/** The same family with a trace id on its buckets. */
export function withExemplars<Kind extends Family>(family: Kind): Kind {
  return { ...family, hasExemplars: true }
}

/** Buckets in seconds for handoffs, elections and other slow operations. */
export const LONG = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120]
/** Buckets in bytes, from 64 B to 4 MiB. */
export const SIZE = powers({ first: 64, factor: 4, count: 9 })
/** Buckets for the commands in a batch, from 1 to 1,024. */
export const COUNT = powers({ first: 1, factor: 2, count: 11 })

/** The values of a `peer` label: the ids that replicas of a group can have. */
export const PEERS: LabelValues = ['0', '1', '2', '3', '4', '5', '6', '7', '8']
/**
 * The most shards for which metrics have a series per shard. With more, those metrics are omitted,
 * and only the `shards` gauge gives totals.
 */
export const SHARD_SERIES_MAX = 256
export const SHARDS: LabelValues = { bound: 'number of a shard', max: SHARD_SERIES_MAX }
/**
 * The most groups for which metrics have a series per owning group. With more, they are omitted.
 */
export const OWNER_SERIES_MAX = 64
/** The same for replicas: five in each of those groups. */
export const MEMBER_SERIES_MAX = 5 * OWNER_SERIES_MAX
