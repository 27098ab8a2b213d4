// Reads one metric family from its source at scrape time, in the form that prom-client prints.
// Hot paths count in plain numbers and histograms, so they never pay for a lookup by labels.

import { ExemplarHistogram, Histogram } from '../../base/histogram.ts'
import { type Family, PREFIX, type ProcessKind } from './metric-family.ts'
import type { AnySource, HistogramSeries } from './metric-sources.ts'

type Labels = Readonly<Record<string, string | number>>

type Exemplar = {
  readonly labelSet: Labels
  readonly value: number
  /** Wall time in seconds. */
  readonly timestamp: string
}

type Series = {
  readonly labels: Labels
  readonly value: number
  readonly metricName?: string
  readonly exemplar?: Exemplar | null
}

/** A counter with at most this many possible series exports all of them from the start. */
const ZEROS_MAX = 16

export class FamilyCollector {
  readonly name: string
  private readonly family: Family
  private readonly source: AnySource
  /**
   * The series that are exported as 0 until they have a value, because Prometheus sees no increase
   * in a series' first sample.
   */
  private readonly zeros: readonly Labels[]
  /** Label values and bucket → its latest exemplar's time, monotonic and by the wall clock. */
  private readonly exemplarTimes = new Map<string, { ms: number; wallMs: number }>()

  /** `key` is the family's name without `shardglass_`. */
  constructor(key: string, family: Family, kind: ProcessKind, source: AnySource) {
    this.name = PREFIX + key
    this.family = family
    this.source = source
    const named = family.fromStart?.[kind]
    const combinations = family.type === 'counter' ? combinationsOf(named ?? family.labels) : []
    const isMany = named === undefined && combinations.length > ZEROS_MAX
    this.zeros = isMany ? [] : combinations
  }

  get(): Pick<Family, 'type' | 'help'> & { readonly values: readonly Series[] } {
    const { type, help } = this.family
    const values = this.read()
    if (this.zeros.length === 0) return { type, help, values }
    const present = new Set(values.map(({ labels }) => this.keyOf(labels)))
    const missing = this.zeros.filter(labels => !present.has(this.keyOf(labels)))
    return { type, help, values: values.concat(missing.map(labels => ({ labels, value: 0 }))) }
  }

  private read(): readonly Series[] {
    const read = this.source()
    if (typeof read === 'number') return [{ labels: {}, value: read }]
    if (read instanceof Histogram) return this.histogram({ labels: {}, histogram: read })
    return [...read].flatMap(one => ('histogram' in one ? this.histogram(one) : one))
  }

  private histogram(series: HistogramSeries): readonly Series[] {
    const { labels, histogram } = series
    const metricName = `${this.name}_bucket`
    let count = 0
    const buckets = [...histogram.bounds, '+Inf'].map((le, index) => {
      count += histogram.counts[index] ?? 0
      const exemplar = this.exemplar(series, index)
      return { metricName, labels: { le, ...labels }, value: count, exemplar }
    })
    return [
      ...buckets,
      { metricName: `${this.name}_sum`, labels, value: histogram.sum },
      { metricName: `${this.name}_count`, labels, value: count },
    ]
  }

  private exemplar(
    { labels, histogram, traceOf }: HistogramSeries,
    index: number,
  ): Exemplar | null {
    if (traceOf === undefined || !(histogram instanceof ExemplarHistogram)) return null
    const mark = histogram.marks[index] ?? 0
    const trace = mark === 0 ? null : traceOf(mark)
    if (trace === null) return null
    const wallMs = this.wallMsOf(`${this.keyOf(labels)} ${index}`, histogram.times[index] ?? 0)
    const timestamp = (wallMs / 1000).toFixed(3)
    return { labelSet: { trace_id: trace }, value: histogram.values[index] ?? 0, timestamp }
  }

  /**
   * Converts an exemplar's monotonic time to wall time, and caches the result. Prometheus would
   * take a changed time for a new exemplar, and reject an earlier time.
   */
  private wallMsOf(bucket: string, ms: number): number {
    const last = this.exemplarTimes.get(bucket)
    if (last?.ms === ms) return last.wallMs
    const wallMs = Math.max(
      Math.round(Date.now() - performance.now() + ms),
      (last?.wallMs ?? 0) + 1,
    )
    this.exemplarTimes.set(bucket, { ms, wallMs })
    return wallMs
  }

  private keyOf(labels: Labels): string {
    return Object.keys(this.family.labels)
      .map(label => labels[label])
      .join(' ')
  }
}

/** Every combination of label values. Empty if a label's values are known only at run time. */
function combinationsOf(labels: Family['labels']): readonly Record<string, string>[] {
  let all: Record<string, string>[] = [{}]
  for (const [label, values] of Object.entries(labels)) {
    const listed = 'max' in values ? [] : values
    all = all.flatMap(one => listed.map(value => ({ ...one, [label]: value })))
  }
  return all
}
