// The sources of metrics: functions that read existing plain numbers at scrape time. A process
// provides one for each of its families in the catalog. A missing or unknown source does not
// compile.

import type { ExemplarHistogram, Histogram } from '../../base/histogram.ts'
import type { FAMILIES, FamilyName, FamilyNameOn } from './metric-catalog.ts'
import type { ProcessKind } from './metric-family.ts'

/** A series of a counter or gauge. */
export type Sample = { readonly labels: Readonly<Record<string, string>>; readonly value: number }
/**
 * A series of a histogram. An exemplar is stored as a number (its *mark*, such as a slot), and
 * `traceOf` maps that to a trace id, or to null.
 */
export type HistogramSeries = {
  readonly labels: Readonly<Record<string, string>>
  readonly histogram: Histogram | ExemplarHistogram
  readonly traceOf?: (mark: number) => string | null
}

export type SampleSource = () => number | Iterable<Sample>
export type HistogramSource = () => Histogram | Iterable<HistogramSeries>

/** Either kind of source, where the family's type has already been checked. */
export type AnySource = () => number | Histogram | Iterable<Sample | HistogramSeries>

type SourceOf<Name extends FamilyName> = (typeof FAMILIES)[Name]['type'] extends 'histogram'
  ? HistogramSource
  : SampleSource

export type SourcesOf<Names extends FamilyName> = {
  readonly [Name in Names]: SourceOf<Name>
}

/** All sources of one kind of process. */
export type Sources<Kind extends ProcessKind> = SourcesOf<FamilyNameOn<Kind>>

/** Caches a reading for `ms`, so that all families of a scrape share it. */
export function cachedFor<Value>(ms: number, read: () => Value): () => Value {
  let held: { readonly at: number; readonly value: Value } | null = null
  return () => {
    const now = performance.now()
    if (held === null || now - held.at > ms) held = { at: now, value: read() }
    return held.value
  }
}

/** Turns pairs of a label value and a number into samples with this one label. */
export function* by(
  label: string,
  values: Iterable<readonly [value: string | number, number: number]>,
): Iterable<Sample> {
  for (const [value, number] of values) yield { labels: { [label]: String(value) }, value: number }
}

export function* histogramsBy(
  label: string,
  histograms: Iterable<readonly [value: string | number, histogram: Histogram]>,
): Iterable<HistogramSeries> {
  for (const [value, histogram] of histograms)
    yield { labels: { [label]: String(value) }, histogram }
}

/** The histograms that have any value. Empty ones are omitted, since each would add 10 to 18 series. */
export function used(
  histograms: Readonly<Record<string, Histogram>>,
): (readonly [string, Histogram])[] {
  return Object.entries(histograms).filter(([, { counts }]) => counts.some(count => count > 0))
}
