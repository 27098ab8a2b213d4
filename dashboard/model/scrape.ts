// Extracts from a node's `/metrics` the few metric families that the pages draw. They are declared
// in server/telemetry/metrics/metric-catalog.ts.

import { classOf, type EndingClass, isEnding } from '../../ops/cluster-state/clients.ts'
import { parseLabels, sampleParser } from '../../ops/monitoring/alerts/exposition.ts'
import type { Usage } from '../../server/process/system-usage.ts'
import { FAILURE_CODES, REFUSAL_CODES } from '../../server/telemetry/metrics/families-requests.ts'

/** A histogram: a bucket's upper bound in seconds → the number of observations at or below it. */
export type Buckets = ReadonlyMap<number, number>

export type Counts = { requests: number; failed: number }

/** The part of a node's traffic that was for one other group's shards. */
export type Forwarded = {
  /** Class → operations. */
  readonly counts: Map<string, number>
  readonly latency: Map<number, number>
}

export type Scrape = {
  /** Client requests completed. A batch counts once. */
  readonly requests: number
  readonly latency: Buckets
  /** The durations of the log's fsyncs. */
  readonly sync: Buckets
  /** The requests that failed through a fault of the cluster. */
  readonly failed: number
  /** The requests that were refused because of their token. */
  readonly refused: number
  /** The failures of known tokens by class, including those that no response reports. */
  readonly failures: Readonly<Partial<Record<EndingClass, number>>>
  /** The part of `requests` and `failed` that were batches. */
  readonly batches: Counts
  /** The operations inside those batches. */
  readonly batched: Counts
  /** By the owner's gid. Empty before release 0.7.0. */
  readonly forwarded: ReadonlyMap<number, Forwarded>
  /** Shard → key operations; empty if the node does not count them by shard. */
  readonly shards: ReadonlyMap<number, number>
  /** The node's disk usage; null if it stores its data in memory. */
  readonly disk: Disk | null
  /** The CPU counters and the memory of the node's machine; zeros before release 0.5.0. */
  readonly cpu: Usage
  readonly memory: Usage
}

/** A node's disk usage, in bytes. */
export type Disk = {
  /** The size of the node's log and store. */
  readonly used: number
  readonly free: number
  readonly size: number
}

const FAILED: ReadonlySet<string | undefined> = new Set(FAILURE_CODES)
const REFUSED: ReadonlySet<string | undefined> = new Set(REFUSAL_CODES)
const BATCHED = 'shardglass_batch_operations_total'
const REQUESTS = 'shardglass_requests_total'
const FAILURES = 'shardglass_client_failures_total'
const LATENCY = 'shardglass_request_duration_seconds_bucket'
const FORWARDED = 'shardglass_forwarded_operations_total'
const FORWARDED_LATENCY = 'shardglass_forwarded_duration_seconds_bucket'
const BY_SHARD = 'shardglass_shard_operations_total'
const SYNC = 'shardglass_wal_sync_duration_seconds_bucket'
const DISK = {
  log: 'shardglass_wal_bytes',
  retained: 'shardglass_retained_log_bytes',
  store: 'shardglass_store_bytes',
  free: 'shardglass_disk_free_bytes',
  size: 'shardglass_disk_size_bytes',
} as const
const CPU = ['used', 'capacity'].map(part => `shardglass_system_cpu_${part}_seconds_total`)
const MEMORY = ['used', 'capacity'].map(part => `shardglass_system_memory_${part}_bytes`)
/** The samples that `scrapeOf` reads. */
export const DRAWN_SAMPLES: readonly string[] = [
  REQUESTS,
  BATCHED,
  FAILURES,
  LATENCY,
  FORWARDED,
  FORWARDED_LATENCY,
  SYNC,
  BY_SHARD,
  ...Object.values(DISK),
  ...CPU,
  ...MEMORY,
]
const parseSamples = sampleParser(DRAWN_SAMPLES)

export function scrapeOf(text: string): Scrape {
  const all = { requests: 0, failed: 0 }
  const [batches, batched] = [{ ...all }, { ...all }]
  let refused = 0
  const failures: Partial<Record<EndingClass, number>> = {}
  const latency = new Map<number, number>()
  const sync = new Map<number, number>()
  const shards = new Map<number, number>()
  const forwarded = new Map<number, Forwarded>()
  const unlabelled = new Map<string, number>()
  for (const { name, labelText, value } of parseSamples(text)) {
    if (name === REQUESTS && value === 0) continue
    const { op, code, le, shard, cause = '' } = parseLabels(labelText)
    if (name === REQUESTS) {
      // Health checks, status requests and scrapes are not client traffic.
      if (op === 'other') continue
      count(all, code, value)
      if (op === 'batch') count(batches, code, value)
      if (REFUSED.has(code)) refused += value
    } else if (name === FAILURES) {
      const kind = isEnding(cause) ? classOf(cause) : 'unserved'
      failures[kind] = (failures[kind] ?? 0) + value
    } else if (name === BATCHED) count(batched, code, value)
    else if (name === LATENCY) addTo(latency, le, value)
    else if (name === FORWARDED || name === FORWARDED_LATENCY)
      addForwarded(forwarded, parseLabels(labelText), value)
    else if (name === SYNC) addTo(sync, le, value)
    else if (name === BY_SHARD) addTo(shards, shard, value)
    else unlabelled.set(name, value)
  }
  return {
    ...all,
    refused,
    failures,
    batches,
    batched,
    latency,
    forwarded,
    sync,
    shards,
    ...resourcesOf(unlabelled),
  }
}

function count(counts: Counts, code: string | undefined, value: number): void {
  counts.requests += value
  if (FAILED.has(code)) counts.failed += value
}

function addForwarded(
  all: Map<number, Forwarded>,
  { owner, le, class: kind }: Readonly<Record<string, string | undefined>>,
  value: number,
): void {
  const { counts, latency } = all.getOrInsertComputed(Number(owner), () => ({
    counts: new Map(),
    latency: new Map(),
  }))
  if (kind === undefined) addTo(latency, le, value)
  else counts.set(kind, value)
}

function resourcesOf(values: ReadonlyMap<string, number>): Pick<Scrape, 'cpu' | 'memory' | 'disk'> {
  const usageOf = (names: readonly string[]): Usage => {
    const [used = 0, capacity = 0] = names.map(name => values.get(name))
    return { used, capacity }
  }
  return { cpu: usageOf(CPU), memory: usageOf(MEMORY), disk: diskOf(values) }
}

function diskOf(values: ReadonlyMap<string, number>): Disk | null {
  const [free, size] = [values.get(DISK.free), values.get(DISK.size)]
  if (free === undefined || size === undefined) return null
  const parts = [DISK.log, DISK.retained, DISK.store].map(name => values.get(name) ?? 0)
  return { used: parts.reduce((sum, part) => sum + part), free, size }
}

/** Adds `value` to the sum for a numeric label, which is a bucket's bound or a shard. */
function addTo(sums: Map<number, number>, label: string | undefined, value: number): void {
  const key = label === '+Inf' ? Number.POSITIVE_INFINITY : Number(label)
  if (!Number.isNaN(key)) sums.set(key, (sums.get(key) ?? 0) + value)
}

/**
 * The quantile of the observations made between two scrapes, given as one pair per node.
 * Interpolates linearly within a bucket.
 */
export function quantile(
  share: number,
  pairs: readonly (readonly [Buckets, Buckets])[],
): number | null {
  const counts = new Map<number, number>()
  for (const [before, after] of pairs) {
    for (const [bound, count] of after) {
      const since = Math.max(0, count - (before.get(bound) ?? 0))
      counts.set(bound, (counts.get(bound) ?? 0) + since)
    }
  }
  const bounds = [...counts.keys()].sort((one, other) => one - other)
  const total = counts.get(Number.POSITIVE_INFINITY) ?? 0
  if (total === 0) return null
  let [low, below] = [0, 0]
  for (const bound of bounds) {
    const count = counts.get(bound) ?? 0
    if (count >= share * total) {
      if (bound === Number.POSITIVE_INFINITY) return low
      const inside = count - below
      return inside === 0 ? bound : low + ((bound - low) * (share * total - below)) / inside
    }
    low = bound
    below = count
  }
  return low
}
