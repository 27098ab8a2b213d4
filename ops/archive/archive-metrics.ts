// The archive's metrics: supplies the values of each archive family in the metric catalog.

import { Histogram, LATENCY_SECONDS } from '../../server/base/histogram.ts'
import {
  createRegistry,
  type MetricRegistry,
} from '../../server/telemetry/metrics/metric-registry.ts'
import { by } from '../../server/telemetry/metrics/metric-sources.ts'
import { watchProcess } from '../../server/telemetry/metrics/process-metrics.ts'
import type { ClassRetention } from '../../server/telemetry/otlp/archive-responses.ts'
import type { Archive } from './archive.ts'

export class ArchiveMetrics {
  readonly registry: MetricRegistry
  private readonly process: ReturnType<typeof watchProcess>
  private readonly writes = new Histogram(LATENCY_SECONDS)
  /** HTTP status → number of export requests that ended with it. */
  private readonly exports = new Map<number, number>()

  /** `isBare` omits prom-client's default process metrics. */
  constructor(
    archive: Pick<Archive, 'status' | 'audit'>,
    version: string,
    options: { isBare?: boolean } = {},
  ) {
    const status = () => archive.status()
    const audited = (field: 'checked' | 'unseen' | 'open') => () =>
      by(
        'check',
        archive.audit.report().checks.map(one => [one.check, one[field]] as const),
      )
    this.process = watchProcess(version)
    const byClass = (read: (row: ClassRetention) => number) =>
      by(
        'class',
        (status().retention ?? []).map(row => [row.class, read(row)] as const),
      )
    this.registry = createRegistry(
      'archive',
      {
        ...this.process.sources,
        archive_spans_total: () => by('result', Object.entries(status().fates)),
        archive_requests_total: () => by('code', this.exports),
        archive_bytes: () => status().bytes,
        archive_stored_spans: () => status().spans,
        archive_oldest_timestamp_seconds: () => (status().oldestMicros ?? 0) / 1e6,
        archive_class_bytes: () => byClass(row => row.bytes),
        archive_class_reach_seconds: () =>
          byClass(row => reachSeconds(row, status().bounds.ageMsMax)),
        archive_is_full: () => Number(status().refusing !== null),
        archive_write_duration_seconds: () => this.writes,
        audit_checks_total: audited('checked'),
        audit_unseen: audited('unseen'),
        audit_open_violations: audited('open'),
      },
      options,
    )
  }

  onExport(status: number): void {
    this.exports.set(status, (this.exports.get(status) ?? 0) + 1)
  }

  /** Records the duration of one write transaction. */
  onWritten(seconds: number): void {
    this.writes.add(seconds)
  }

  stop(): void {
    this.process.stop()
  }
}

/** How far back a class's spans reach: 0 for an empty class, and at most the retention period. */
function reachSeconds({ oldestMicros }: ClassRetention, ageMsMax: number): number {
  if (oldestMicros === null) return 0
  return Math.max(0, Math.min(Date.now() - oldestMicros / 1000, ageMsMax)) / 1000
}
