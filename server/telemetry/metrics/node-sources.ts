// The metric sources outside the core: requests, disk, transport, host and spans.

import { Histogram, LATENCY_SECONDS } from '../../base/histogram.ts'
import { EAGER_HISTOGRAM_NAMES } from '../../base/operations.ts'
import { BULK_KINDS, Pacer } from '../../base/pacer.ts'
import { isTimed } from '../../http/traffic.ts'
import { watchUsage } from '../../http/watch/capacity.ts'
import { monotonicMicros } from '../../process/clock.ts'
import { cpuUsage, memoryUsage } from '../../process/system-usage.ts'
import type { TraceCounters } from '../traces/tracing.ts'
import type { HealthName } from './health-signals.ts'
import {
  by,
  cachedFor,
  type HistogramSeries,
  type Sample,
  type SourcesOf,
} from './metric-sources.ts'
import type { CommonName, NodeNumbers } from './node-metrics.ts'
import { tracesOf } from './paxos-sources.ts'

type RequestName = 'watch_usage_ratio' | Extract<CommonName, `${'request' | 'response'}${string}`>
type StorageName = Extract<
  Exclude<CommonName, HealthName>,
  `${'wal' | 'store' | 'disk' | 'retained'}_${string}`
>
type HostName = Extract<CommonName, `${'host' | 'transport' | 'system'}_${string}` | 'node_info'>
type SpanName = Extract<CommonName, `trace_${string}`>

export function requestSources(numbers: NodeNumbers): SourcesOf<RequestName> {
  const { traffic } = numbers
  const traceOf = tracesOf(numbers)
  return {
    requests_total: () => outcomes(traffic.responseCounts()),
    request_duration_seconds: function* (): Iterable<HistogramSeries> {
      const isGroup = numbers.status().kind === 'shardkv'
      for (const [op, histogram] of traffic.durations) {
        const isWanted = histogram.sum > 0 || (isGroup && EAGER_OPS.has(op))
        if (isWanted && isTimed(op)) yield { labels: { op }, histogram, traceOf }
      }
    },
    requests_in_flight: () => traffic.begun - traffic.ended - traffic.waiting,
    requests_waiting: () => traffic.waiting,
    request_streams: () => traffic.streams.size - traffic.internalStreams.size,
    watch_usage_ratio: () => watchUsage(traffic),
    response_budget_usage_ratio: () => traffic.responses.bytes / traffic.responses.bytesMax,
    response_budget_waits_total: () => traffic.responses.delayedReads,
    response_budget_evictions_total: () => traffic.responses.evictions,
    request_bytes_total: () =>
      by('direction', [
        ['in', traffic.bytesIn],
        ['out', traffic.bytesOut],
      ]),
  }
}

const EAGER_OPS: ReadonlySet<string> = new Set(EAGER_HISTOGRAM_NAMES)

export function* outcomes(
  answered: Iterable<{ readonly op: string; readonly code: string; readonly count: number }>,
): Iterable<Sample> {
  for (const { op, code, count } of answered) yield { labels: { op, code }, value: count }
}

export function storageSources(numbers: NodeNumbers): SourcesOf<StorageName> {
  const { storage, store, wal, status } = numbers
  return {
    wal_sync_duration_seconds: () => storage.syncs,
    wal_written_bytes_total: () => storage.syncedBytes,
    wal_records_total: () => storage.syncedRecords,
    wal_waiting_records: () => wal?.stats().waiting ?? 0,
    wal_segments: () => wal?.stats().segments ?? 0,
    wal_bytes: () => wal?.stats().bytes ?? 0,
    wal_is_full: () => Number(wal?.stats().isFull ?? false),
    retained_log_bytes: () => storage.retained?.bytes ?? 0,
    retained_log_slots: () => storage.retained?.slots ?? 0,
    store_flush_duration_seconds: () => storage.flushes,
    store_round_duration_seconds: () => storage.rounds,
    store_round_bytes_total: () => storage.roundBytes,
    store_full_rounds_total: () => storage.fullRounds,
    store_layer_bytes: () => store.layerBytes ?? store.sizeBytes,
    store_unmerged_changes: () => store.unmergedChanges ?? 0,
    store_bytes: () => store.sizeBytes,
    disk_free_bytes: () => ofDisk(storage.space()?.freeBytes),
    disk_is_full: () => Number(status().disk?.isFull ?? false),
    disk_is_tight: () => Number(status().disk?.isTight ?? false),
    disk_lost_writes_directories: () => status().disk?.lostWrites.length ?? 0,
    store_reclaimable_bytes: () => status().disk?.reclaimableBytes ?? 0,
    disk_size_bytes: () => ofDisk(storage.space()?.sizeBytes),
  }
}

/** One sample with the value, or none if there is no disk (`--storage memory`). */
function ofDisk(value: number | undefined): readonly Sample[] {
  return value === undefined ? [] : [{ labels: {}, value }]
}

const NO_ADMISSION = { queued: 0, waitedMicros: 0, refused: { predicted: 0, expired: 0, full: 0 } }

/** The replicas of one process are scraped together, and share one reading. */
const systemUsage = cachedFor(1_000, () => ({ cpu: cpuUsage(), memory: memoryUsage() }))

export function hostSources(numbers: NodeNumbers): SourcesOf<HostName> {
  const { counters, transport, status, name, pacer = new Pacer() } = numbers
  const admission = () => numbers.admission?.() ?? NO_ADMISSION
  return {
    host_steps_total: () => counters.steps,
    host_inputs_total: () => counters.inputs,
    host_step_seconds_total: () => counters.stepMicros / 1e6,
    host_waiting_requests: () => numbers.waiting(),
    host_admission_queued_requests: () => admission().queued,
    host_admission_wait_seconds_total: () => admission().waitedMicros / 1e6,
    host_admission_refusals_total: () => by('reason', Object.entries(admission().refused)),
    host_bulk_rate_bytes: () => Math.round(pacer.rateAt(monotonicMicros())),
    host_bulk_is_held: () => Number(pacer.isHeld(monotonicMicros())),
    host_bulk_bytes_total: () =>
      by(
        'kind',
        BULK_KINDS.map(kind => [kind, pacer.spentBy(kind)]),
      ),
    host_bulk_late_requests_total: () => pacer.lateRequests,
    transport_messages_total: () => messages(transport.counters),
    transport_skipped_total: () => by('type', transport.counters.skipped),
    transport_bytes_total: () =>
      by('direction', [
        ['sent', transport.counters.sentBytes],
        ['received', transport.counters.receivedBytes],
      ]),
    transport_round_trip_seconds: () => numbers.roundTrips,
    transport_dials_total: () => transport.counters.dials,
    transport_relayed_peers: () => transport.counters.relayedPeers,
    transport_relayed_bytes_total: () => transport.counters.relayedBytes,
    transport_failures_total: () => by('reason', Object.entries(transport.counters.failures)),
    transport_queue_bytes: () =>
      transport.peers().reduce((sum, { queuedBytes }) => sum + queuedBytes, 0),
    system_cpu_used_seconds_total: () => systemUsage().cpu.used,
    system_cpu_capacity_seconds_total: () => systemUsage().cpu.capacity,
    system_memory_used_bytes: () => systemUsage().memory.used,
    system_memory_capacity_bytes: () => systemUsage().memory.capacity,
    node_info: () => {
      const { kind, gid, replica, incarnation } = status()
      const labels = { name, kind, gid: String(gid), id: String(replica), incarnation }
      return [{ labels, value: 1 }]
    },
  }
}

function* messages(counters: NodeNumbers['transport']['counters']): Iterable<Sample> {
  for (const direction of ['sent', 'received'] as const) {
    for (const [type, value] of Object.entries(counters[direction])) {
      yield { labels: { type, direction }, value }
    }
  }
}

export function spanSources({ traces }: NodeNumbers): SourcesOf<SpanName> {
  return {
    trace_spans_total: () => spanResults(traces()),
    trace_history_dropped_writes_total: () => traces()?.droppedWrites ?? 0,
    trace_queue_spans: () => traces()?.queued ?? 0,
    trace_export_duration_seconds: () => {
      const all = new Histogram(LATENCY_SECONDS)
      for (const one of traces()?.sendings ?? []) all.take(one)
      return all
    },
  }
}

function* spanResults(counters: TraceCounters | null): Iterable<Sample> {
  for (const [span, counts] of Object.entries(counters?.spans ?? {})) {
    for (const [result, value] of Object.entries(counts)) {
      if (value > 0) yield { labels: { span, result }, value }
    }
  }
}
