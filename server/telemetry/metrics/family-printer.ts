// One family of metrics as text, in either format of Prometheus. All series are printed again each
// second, and most of them differ in their last number at most: the rest of each line is made once.

import { MarkedTally, Tally } from '../../base/tally.ts'
import { type Family, PREFIX, type ProcessKind } from './metric-family.ts'
import type { AnySource, Spread } from './metric-sources.ts'

export type Format = 'text' | 'openMetrics'

type Labels = Readonly<Record<string, string | number>>
type FamilyOn = Family & { readonly kind: ProcessKind }

/** So many series of a counter are there from the start. */
const ZEROS_MAX = 16
const NO_LABELS: Labels = {}

export class FamilyPrinter {
  private readonly source: AnySource
  private readonly name: string
  private readonly labels: readonly string[]
  private readonly hasExemplars: boolean
  private readonly head: string
  private readonly lines = new Map<string, Line>()
  private readonly spreads = new Map<string, SpreadLines>()
  /**
   * A counter that comes up with its first value seems not to have grown: those that the family names,
   * or all where its labels allow but a few series, are exported from the first scrape on.
   */
  private readonly zeros: readonly Line[]
  private scrape = 0

  /** `key`: the name without our prefix. */
  constructor(key: string, family: FamilyOn, source: AnySource, format: Format) {
    const isOpen = format === 'openMetrics'
    this.source = source
    this.name = PREFIX + key
    this.labels = Object.keys(family.labels)
    this.hasExemplars = isOpen
    // OpenMetrics names a counter without what its samples end in.
    const title = isOpen && family.type === 'counter' ? this.name.replace(/_total$/, '') : this.name
    this.head = `# HELP ${title} ${escaped(family.help)}\n# TYPE ${title} ${family.type}`
    const named = family.fromStart?.[family.kind]
    const combinations = family.type === 'counter' ? combinationsOf(named ?? family.labels) : []
    const isMany = named === undefined && combinations.length > ZEROS_MAX
    this.zeros = isMany ? [] : combinations.map(one => this.line(one))
  }

  print(): string {
    this.scrape += 1
    const out = [this.head]
    const read = this.source()
    if (typeof read === 'number') out.push(this.sample(NO_LABELS, read))
    else if (read instanceof Tally) this.spread(out, { labels: {}, tally: read })
    else {
      for (const one of read) {
        if ('tally' in one) this.spread(out, one)
        else out.push(this.sample(one.labels, one.value))
      }
    }
    for (const zero of this.zeros) if (zero.scrape !== this.scrape) out.push(zero.print(0))
    return out.join('\n')
  }

  private sample(labels: Labels, value: number): string {
    const line = this.line(labels)
    line.scrape = this.scrape
    return line.print(value)
  }

  private line(labels: Labels): Line {
    const key = this.keyOf(labels)
    const known = this.lines.get(key)
    if (known !== undefined) return known
    const line = new Line(this.name, labels)
    this.lines.set(key, line)
    return line
  }

  private spread(out: string[], spread: Spread): void {
    const key = this.keyOf(spread.labels)
    let lines = this.spreads.get(key)
    if (lines === undefined) {
      lines = new SpreadLines(this.name, spread)
      this.spreads.set(key, lines)
    }
    lines.print(out, spread, this.hasExemplars)
  }

  /** Tells the series of this family apart. */
  private keyOf(labels: Labels): string {
    const [first = '', ...others] = this.labels
    let key = String(labels[first])
    for (const other of others) key += ` ${labels[other]}`
    return key
  }
}

/** All but the number stays the same, and often that does too. */
class Line {
  /** When it was printed last. */
  scrape = 0
  private readonly start: string
  private value = Number.NaN
  private text = ''

  constructor(name: string, labels: Labels) {
    const parts = Object.entries(labels).map(([label, value]) => `${label}="${quoted(value)}"`)
    this.start = parts.length === 0 ? `${name} ` : `${name}{${parts.join(',')}} `
  }

  print(value: number): string {
    if (value !== this.value) {
      this.value = value
      this.text = this.start + numberText(value)
    }
    return this.text
  }
}

/** A histogram's series of one set of labels. */
class SpreadLines {
  private readonly buckets: readonly Line[]
  private readonly sum: Line
  private readonly count: Line
  private readonly examples: readonly ExampleTime[]

  constructor(name: string, { labels, tally }: Spread) {
    const bounds = [...tally.bounds, '+Inf']
    this.examples = bounds.map(() => new ExampleTime())
    this.buckets = bounds.map(le => new Line(`${name}_bucket`, { le, ...labels }))
    this.sum = new Line(`${name}_sum`, labels)
    this.count = new Line(`${name}_count`, labels)
  }

  print(out: string[], { tally, traceOf }: Spread, hasExemplars: boolean): void {
    let count = 0
    for (const [place, line] of this.buckets.entries()) {
      count += tally.counts[place] ?? 0
      const text = line.print(count)
      const isMarked = hasExemplars && traceOf !== undefined && tally instanceof MarkedTally
      const at = this.examples[place]
      out.push(isMarked && at !== undefined ? text + exemplarOf(tally, place, traceOf, at) : text)
    }
    out.push(this.sum.print(tally.sum), this.count.print(count))
  }
}

/**
 * The wall time of a bucket's exemplar. Found once for each: with another time it would be another
 * exemplar, and one that is older than the last is an error to Prometheus.
 */
class ExampleTime {
  private of = Number.NaN
  private wallMs = 0

  /** `ms` of `performance.now`. */
  secondsOf(ms: number): string {
    if (ms !== this.of) {
      const wallMs = Math.round(Date.now() - performance.now() + ms)
      this.wallMs = Math.max(wallMs, this.wallMs + 1)
      this.of = ms
    }
    return (this.wallMs / 1000).toFixed(3)
  }
}

/** With the wall time in seconds; nothing where there is no trace. */
function exemplarOf(
  { marks, values, times }: MarkedTally,
  place: number,
  traceOf: (mark: number) => string | null,
  at: ExampleTime,
): string {
  const mark = marks[place] ?? 0
  const trace = mark === 0 ? null : traceOf(mark)
  if (trace === null) return ''
  const seconds = at.secondsOf(times[place] ?? 0)
  return ` # {trace_id="${trace}"} ${numberText(values[place] ?? 0)} ${seconds}`
}

/** Every set of labels that a family may have; none where a label's values are not listed. */
function combinationsOf(labels: Family['labels']): readonly Record<string, string>[] {
  let all: Record<string, string>[] = [{}]
  for (const [label, values] of Object.entries(labels)) {
    const listed = 'max' in values ? [] : values
    all = all.flatMap(one => listed.map(value => ({ ...one, [label]: value })))
  }
  return all
}

function numberText(value: number): string {
  if (Number.isFinite(value)) return String(value)
  if (Number.isNaN(value)) return 'NaN'
  return value > 0 ? '+Inf' : '-Inf'
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
}

function quoted(value: string | number): string {
  return escaped(String(value)).replaceAll('"', '\\"')
}
