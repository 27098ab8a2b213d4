// The sources of metrics: functions that read existing plain numbers at scrape time. A process
// provides one for each of its families in the catalog. A missing or unknown source does not
// compile.

import type { MarkedTally, Tally } from '../../base/tally.ts'
import type { FAMILIES, FamilyName, FamilyNameOn } from './metric-catalog.ts'
import type { ProcessKind } from './metric-family.ts'

/** A series of a counter or gauge. */
export type Sample = { readonly labels: Readonly<Record<string, string>>; readonly value: number }
/** A series of a histogram. `traceOf` maps an exemplar's mark to its trace id, or to null. */
export type Spread = {
  readonly labels: Readonly<Record<string, string>>
  readonly tally: Tally | MarkedTally
  readonly traceOf?: (mark: number) => string | null
}

export type SampleSource = () => number | Iterable<Sample>
export type SpreadSource = () => Tally | Iterable<Spread>

/** Either kind of source, where the family's type has already been checked. */
export type AnySource = () => number | Tally | Iterable<Sample | Spread>

type SourceOf<Name extends FamilyName> = (typeof FAMILIES)[Name]['type'] extends 'histogram'
  ? SpreadSource
  : SampleSource

export type SourcesOf<Names extends FamilyName> = {
  readonly [Name in Names]: SourceOf<Name>
}

/** All sources of one kind of process. */
export type Sources<Kind extends ProcessKind> = SourcesOf<FamilyNameOn<Kind>>

/** Caches a reading for `ms`, so that all families of a scrape share it. */
export function heldFor<Value>(ms: number, read: () => Value): () => Value {
  let held: { readonly at: number; readonly value: Value } | null = null
  return () => {
    const now = performance.now()
    if (held === null || now - held.at > ms) held = { at: now, value: read() }
    return held.value
  }
}

/** Samples of one label. */
export function* by(
  label: string,
  values: Iterable<readonly [value: string | number, number: number]>,
): Iterable<Sample> {
  for (const [value, number] of values) yield { labels: { [label]: String(value) }, value: number }
}

export function* spreadBy(
  label: string,
  tallies: Iterable<readonly [value: string | number, tally: Tally]>,
): Iterable<Spread> {
  for (const [value, tally] of tallies) yield { labels: { [label]: String(value) }, tally }
}
