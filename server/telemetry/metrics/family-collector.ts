// Reads one metric family from its source at scrape time, and prints it.
// Hot paths count in plain numbers and histograms, so they never pay for a lookup by labels.

import { ExemplarHistogram, Histogram } from '../../base/histogram.ts'
import { type Family, PREFIX, type ProcessKind } from './metric-family.ts'
import type { AnySource, HistogramSeries } from './metric-sources.ts'

type Labels = Readonly<Record<string, string | number>>

export type Format = 'text' | 'openMetrics'

/** A counter with at most this many possible series exports all of them from the start. */
const ZEROS_MAX = 16

export class FamilyCollector {
  readonly name: string
  private readonly labelNames: readonly string[]
  private readonly source: AnySource
  /**
   * The series that are exported as 0 until they have a value, because Prometheus sees no increase
   * in a series' first sample: `keyOf` → its line.
   */
  private readonly zeros: ReadonlyMap<string, string>
  private readonly heads: Readonly<Record<Format, string>>
  /** Most histograms do not change between two scrapes, and have most of the lines. */
  private readonly printed = new WeakMap<Histogram, { state: string; lines: string }>()
  /** Label values and bucket → its latest exemplar's time, monotonic and by the wall clock. */
  private readonly exemplarTimes = new Map<string, { ms: number; wallMs: number }>()

  /** `key` is the family's name without `shardglass_`. */
  constructor(key: string, family: Family, kind: ProcessKind, source: AnySource) {
    this.name = PREFIX + key
    this.labelNames = Object.keys(family.labels)
    this.source = source
    const named = family.fromStart?.[kind]
    const combinations = family.type === 'counter' ? combinationsOf(named ?? family.labels) : []
    const isMany = named === undefined && combinations.length > ZEROS_MAX
    const zeros = isMany ? [] : combinations
    this.zeros = new Map(zeros.map(labels => [this.keyOf(labels), lineOf(this.name, labels, 0)]))
    const help = family.help.replace(/[\\\n]/g, escaped)
    const headOf = (name: string) => `# HELP ${name} ${help}\n# TYPE ${name} ${family.type}`
    this.heads = { text: headOf(this.name), openMetrics: headOf(openMetricsName(this.name)) }
  }

  /** The family's lines, without a final line break. */
  print(format: Format): string {
    const read = this.source()
    const all =
      typeof read === 'number'
        ? [{ labels: {}, value: read }]
        : read instanceof Histogram
          ? [{ labels: {}, histogram: read }]
          : read
    const missing = this.zeros.size === 0 ? null : new Map(this.zeros)
    let text = this.heads[format]
    for (const one of all) {
      missing?.delete(this.keyOf(one.labels))
      if (!('histogram' in one)) text += lineOf(this.name, one.labels, one.value)
      else text += format === 'text' ? this.plainHistogram(one) : this.histogram(one)
    }
    return missing === null ? text : text + [...missing.values()].join('')
  }

  private plainHistogram({ labels, histogram }: HistogramSeries): string {
    const state = `${this.keyOf(labels)} ${histogram.sum} ${histogram.counts.join()}`
    const last = this.printed.get(histogram)
    if (last?.state === state) return last.lines
    const lines = this.histogram({ labels, histogram })
    this.printed.set(histogram, { state, lines })
    return lines
  }

  private histogram(series: HistogramSeries): string {
    const { labels, histogram } = series
    const pairs = pairsOf(labels)
    let count = 0
    const buckets = [...histogram.bounds, '+Inf'].map((le, index) => {
      count += histogram.counts[index] ?? 0
      const line = `\n${this.name}_bucket{le="${le}"${pairs && `,${pairs}`}} ${count}`
      return line + this.exemplar(series, index)
    })
    const sum = lineOf(`${this.name}_sum`, labels, histogram.sum)
    return [...buckets, sum, lineOf(`${this.name}_count`, labels, count)].join('')
  }

  /** The end of a bucket's line; empty without an exemplar. */
  private exemplar({ labels, histogram, traceOf }: HistogramSeries, index: number): string {
    if (traceOf === undefined || !(histogram instanceof ExemplarHistogram)) return ''
    const mark = histogram.marks[index] ?? 0
    const trace = mark === 0 ? null : traceOf(mark)
    if (trace === null) return ''
    const wallMs = this.wallMsOf(`${this.keyOf(labels)} ${index}`, histogram.times[index] ?? 0)
    const value = numberText(histogram.values[index] ?? 0)
    return ` # {${pairsOf({ trace_id: trace })}} ${value} ${(wallMs / 1000).toFixed(3)}`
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
    let key = ''
    for (const name of this.labelNames) key += ` ${labels[name]}`
    return key
  }
}

/** OpenMetrics names a counter's family without the suffix of its samples. */
export function openMetricsName(name: string): string {
  return name.replace(/_total$/, '')
}

/** A sample's line, with the line break before it. */
function lineOf(name: string, labels: Labels, value: number): string {
  const pairs = pairsOf(labels)
  return `\n${name}${pairs && `{${pairs}}`} ${numberText(value)}`
}

function pairsOf(labels: Labels): string {
  let text = ''
  for (const name in labels)
    text += `${text && ','}${name}="${String(labels[name]).replace(/[\\\n"]/g, escaped)}"`
  return text
}

function escaped(character: string): string {
  return character === '\n' ? '\\n' : `\\${character}`
}

function numberText(value: number): string {
  if (Number.isFinite(value) || Number.isNaN(value)) return `${value}`
  return value < 0 ? '-Inf' : '+Inf'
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
