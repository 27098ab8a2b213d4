// A sample holds all groups' measurements over one interval. This file defines its stored form and
// how samples are merged.

import * as z from 'zod'
import type { Client } from '../../ops/cluster-state/clients.ts'
import { peakUsage } from '../model/machine-usage.ts'
import { CLIENT_PARTS, mergedFigures, recordedMsOf } from './client-history.ts'
import { CLIENT_FIGURES, type ClientFigures, clientFiguresOf } from './client-sample.ts'

/**
 * How each measurement is merged. The order is the stored order, so only append. Latencies keep
 * their peak, so that a spike shows at any scale. Requests and instances are per second, and times
 * in seconds. `sync` is the p99 of fsync. Null means unknown, and readers skip further figures.
 */
const MERGES = {
  requests: 'mean',
  failed: 'mean',
  instances: 'mean',
  p50: 'mean',
  p99: 'max',
  sync: 'max',
  keys: 'last',
  bytes: 'last',
  logBytes: 'last',
  /** The duration of a probe (prober.ts), in seconds. */
  probe: 'max',
  /** The fraction of probes that failed. */
  probeFailed: 'mean',
  refused: 'mean',
  rejected: 'mean',
  unserved: 'mean',
  dropped: 'mean',
} as const

export type Measurement = keyof typeof MERGES
export type Measurements = Readonly<Record<Measurement, number | null>>
export type RecordedPoint = Measurements & { readonly at: number }

const MEASUREMENTS = Object.keys(MERGES) as readonly Measurement[]

export const SAMPLE = z.object({
  since: z.number(),
  at: z.number(),
  /** gid → the group's measurements, in the order of MERGES. */
  groups: z.record(z.string(), z.array(z.number().nullable())),
  /** machine → the shares of its CPU, memory and disk that are in use. */
  machines: z.record(z.string(), z.array(z.number().nullable())).optional(),
  /** token → the figures of client-sample.ts. Absent if the nodes were not read. */
  clients: z.record(z.string(), z.array(z.number())).optional(),
  /** token → method → calls per second. Merged samples have none. */
  methods: z.record(z.string(), z.record(z.string(), z.number())).optional(),
  /** keyspace, or `KEYSPACE/Method` → figures like a client's. */
  keyspaces: z.record(z.string(), z.array(z.number())).optional(),
  /** In a merged sample: for how many of its ms each of `clients` and `keyspaces` was recorded. */
  recordedMs: z.record(z.string(), z.number()).optional(),
  /** Failed handshakes per second. Merged samples have none. */
  handshakes: z
    .array(z.object({ address: z.string(), cause: z.string(), rate: z.number() }))
    .readonly()
    .optional(),
  /** shard → operations per second. */
  shards: z.record(z.string(), z.number()),
})

export type Sample = z.infer<typeof SAMPLE>

export function rowOf(measurements: Partial<Measurements>): (number | null)[] {
  return MEASUREMENTS.map(name => {
    const value = measurements[name] ?? null
    return value === null ? null : rounded(value)
  })
}

export function clientRowOf(figures: ClientFigures): number[] {
  // Rounding must not hide the few writes that succeed among many conflicts.
  const isExact = (name: string): boolean =>
    (name === 'writes' || name === 'conflicts') && figures.conflicts > 0.9 * figures.writes
  const row = CLIENT_FIGURES.map(name =>
    isExact(name) ? Number(figures[name].toPrecision(8)) : rounded(figures[name]),
  )
  return row.slice(0, row.findLastIndex(value => value !== 0) + 1)
}

export function rowsOf(figures: ReadonlyMap<string, ClientFigures>): Record<string, number[]> {
  return Object.fromEntries([...figures].map(([name, own]) => [name, clientRowOf(own)]))
}

export function methodsOf(clients: readonly Client[]): NonNullable<Sample['methods']> {
  const ratesOf = ({ methods }: Client): Record<string, number> =>
    Object.fromEntries(methods.map(({ method, rate }) => [method, rounded(rate)]))
  const calling = clients.filter(({ methods }) => methods.length > 0)
  return Object.fromEntries(calling.map(client => [client.name, ratesOf(client)]))
}

/** A token may have the name of a property that every object has. */
export function clientIn({ clients = {} }: Sample, name: string): ClientFigures | null {
  return Object.hasOwn(clients, name) ? clientFiguresOf(clients[name]) : null
}

export function rounded(value: number): number {
  return value >= 100 ? Math.round(value) : Number(value.toPrecision(3))
}

export function gidsIn(samples: readonly Sample[]): readonly number[] {
  const gids = new Set(samples.flatMap(({ groups }) => Object.keys(groups)))
  return [...gids].map(Number).sort((one, other) => one - other)
}

export function pointsOf(samples: readonly Sample[], gid: number): readonly RecordedPoint[] {
  return samples.map(({ at, groups }) => {
    const entries = MEASUREMENTS.map((name, index) => [name, groups[gid]?.[index] ?? null])
    return { at, ...(Object.fromEntries(entries) as Measurements) }
  })
}

/** The non-null values of one measurement, for one group or, if `gid` is null, for all. */
export function valuesOf(
  { groups }: Sample,
  measurement: Measurement,
  gid: number | null,
): number[] {
  const index = MEASUREMENTS.indexOf(measurement)
  const rows = gid === null ? Object.values(groups) : [groups[gid]]
  return rows.flatMap(row => row?.[index] ?? [])
}

/** Merges the samples within each step of `stepMs`, oldest first. */
export function downsample(samples: readonly Sample[], stepMs: number): readonly Sample[] {
  const buckets = new Map<number, Sample[]>()
  for (const sample of samples.toSorted((one, other) => one.at - other.at)) {
    const key = Math.floor(sample.at / stepMs)
    const bucket = buckets.get(key) ?? []
    bucket.push(sample)
    buckets.set(key, bucket)
  }
  return [...buckets.values()].flatMap(bucket => (bucket.length === 1 ? bucket : merge(bucket)))
}

function merge(samples: readonly Sample[]): Sample {
  const total = samples.reduce((sum, sample) => sum + weightOf(sample), 0)
  const shards: Record<string, number> = {}
  for (const sample of samples) {
    for (const [shard, rate] of Object.entries(sample.shards)) {
      shards[shard] = (shards[shard] ?? 0) + (rate * weightOf(sample)) / total
    }
  }
  const rows = gidsIn(samples).map(gid => [
    gid,
    MEASUREMENTS.map(name => mergeMeasurement(samples, gid, name)),
  ])
  return {
    since: samples[0]?.since ?? 0,
    at: samples.at(-1)?.at ?? 0,
    groups: Object.fromEntries(rows),
    ...mergeClientParts(samples),
    machines: peakUsage(samples.flatMap(({ machines = {} }) => Object.entries(machines))),
    shards: Object.fromEntries(Object.entries(shards).map(([key, rate]) => [key, rounded(rate)])),
  }
}

function mergeClientParts(samples: readonly Sample[]): Partial<Sample> {
  const parts = CLIENT_PARTS.filter(part => samples.some(sample => sample[part]))
  return {
    ...Object.fromEntries(parts.map(part => [part, rowsOf(mergedFigures(samples, part))])),
    recordedMs: Object.fromEntries(parts.map(part => [part, recordedMsOf(samples, part)])),
  }
}

function mergeMeasurement(
  samples: readonly Sample[],
  gid: number,
  measurement: Measurement,
): number | null {
  const index = MEASUREMENTS.indexOf(measurement)
  let [sum, weight, max, last] = [0, 0, 0, 0]
  for (const sample of samples) {
    const value = sample.groups[gid]?.[index] ?? null
    if (value === null) continue
    sum += value * weightOf(sample)
    weight += weightOf(sample)
    max = Math.max(max, value)
    last = value
  }
  if (weight === 0) return null
  if (MERGES[measurement] === 'mean') return rounded(sum / weight)
  return MERGES[measurement] === 'max' ? max : last
}

function weightOf({ since, at }: Sample): number {
  return Math.max(1, at - since)
}
