// A sample holds all groups' measurements over one interval. This file defines its stored form and
// how samples are merged.

import * as z from 'zod'
import type { Client } from '../../ops/cluster-state/clients.ts'
import { peakUsage } from '../model/machine-usage.ts'
import {
  CLIENT_FIGURES,
  CLIENTS_READ,
  type ClientFigures,
  clientFiguresOf,
} from './client-sample.ts'
import { KEYSPACE_ROWS_MAX, ownerOf } from './keyspace-sample.ts'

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
  const row = CLIENT_FIGURES.map(name => rounded(figures[name]))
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
    ...(samples.some(({ clients }) => clients) && { clients: mergeClients(samples, 'clients') }),
    ...(samples.some(one => one.keyspaces) && { keyspaces: mergeClients(samples, 'keyspaces') }),
    machines: peakUsage(samples.flatMap(({ machines = {} }) => Object.entries(machines))),
    shards: Object.fromEntries(Object.entries(shards).map(([key, rate]) => [key, rounded(rate)])),
  }
}

/** Means over the time in which a client or a keyspace was recorded, and the peak of its p99. */
function mergeClients(
  samples: readonly Sample[],
  part: 'clients' | 'keyspaces',
): Record<string, number[]> {
  const peak = CLIENT_FIGURES.indexOf('p99')
  const sums = new Map<string, { weight: number; readonly row: number[] }>()
  for (const sample of samples) {
    const weight = weightOf(sample)
    for (const [name, row] of Object.entries(sample[part] ?? {})) {
      const sum = sums.getOrInsertComputed(name, () => ({
        weight: 0,
        row: CLIENT_FIGURES.map(() => 0),
      }))
      sum.weight += weight
      for (const [index, value] of row.entries()) {
        const before = sum.row[index] ?? 0
        sum.row[index] = index === peak ? Math.max(before, value) : before + value * weight
      }
    }
  }
  const longest = [...sums].sort(([, one], [, other]) => other.weight - one.weight)
  const merged = longest
    .slice(0, part === 'clients' ? CLIENTS_READ : KEYSPACE_ROWS_MAX)
    .map(([name, { row }]) => {
      // A method has no row while it is idle.
      const weight = sums.get(ownerOf(name))?.weight ?? 1
      const means = row.map((sum, index) => (index === peak ? sum : sum / weight))
      return [name, clientRowOf(clientFiguresOf(means))]
    })
  return Object.fromEntries(merged)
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
