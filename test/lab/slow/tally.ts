// The phases of an open loop, and what became of the puts of each.

export type Phase = { readonly rate: number; readonly seconds: number }

/** Both times count from the moment at which the put was due. `lagMs` ends when the client got it. */
export type Outcome = {
  readonly lagMs: number
  readonly latencyMs: number
  readonly failure: string | null
}

export const DEADLINE_MS = 10_000
const QUICK_MS = 1_000
const SERVED_PERCENT_MIN = 99
const REASONS_SHOWN = 3

export const TALLY_HEADS = ['puts', 'succeeded', 'within 1 s', 'p50 ms', 'p99 ms', 'lag p99 ms']

/** Reads `RATE:SECONDS,…`. Returns null if the text has another form. */
export function parsePhases(text: string): readonly Phase[] | null {
  if (!text.split(',').every(part => /^[1-9]\d*:[1-9]\d*$/.test(part))) return null
  return text.split(',').map(part => {
    const [rate, seconds] = part.split(':').map(Number)
    return { rate, seconds }
  })
}

/** Whether a cluster served its load before a burst, and again after it. */
export function isServed(tallies: readonly Tally[]): boolean {
  return [tallies[0], tallies.at(-1)].every(
    ({ count, failed }) => 100 * (count - failed) >= SERVED_PERCENT_MIN * count,
  )
}

export class Tally {
  failed = 0
  /** A failed put counts as infinitely slow, so failures cannot improve a percentile. */
  private readonly latenciesMs: number[] = []
  private readonly lagsMs: number[] = []
  /** A failure's text without its numbers → the first such text, and how many there were. */
  private readonly failures = new Map<string, { readonly text: string; count: number }>()

  get count(): number {
    return this.latenciesMs.length
  }

  note({ lagMs, latencyMs, failure }: Outcome): void {
    const text = failure ?? (latencyMs > DEADLINE_MS ? 'succeeded after its deadline' : null)
    this.lagsMs.push(Math.max(0, lagMs))
    this.latenciesMs.push(text === null ? latencyMs : Number.POSITIVE_INFINITY)
    if (text === null) return
    this.failed += 1
    const kind = text.replace(/\d+/g, '')
    const same = this.failures.get(kind) ?? { text, count: 0 }
    same.count += 1
    this.failures.set(kind, same)
  }

  /** The cells below `TALLY_HEADS`. */
  cells(): readonly string[] {
    const { count, failed, latenciesMs, lagsMs } = this
    const quick = latenciesMs.filter(ms => ms <= QUICK_MS).length
    // Rounded down, so that 100 % means all.
    const shares = [count - failed, quick].map(
      part => `${Math.floor((1000 * part) / count) / 10} %`,
    )
    const times = [percentile(latenciesMs, 50), percentile(latenciesMs, 99), percentile(lagsMs, 99)]
    return [`${count}`, ...shares, ...times.map(ms => (Number.isFinite(ms) ? ms.toFixed(0) : '-'))]
  }

  /** The most frequent failures, one line each. */
  reasons(): readonly string[] {
    return [...this.failures.values()]
      .sort((a, b) => b.count - a.count)
      .slice(0, REASONS_SHOWN)
      .map(({ text, count }) => `${count} × ${text.slice(0, 300)}`)
  }
}

function percentile(values: readonly number[], percent: number): number {
  return Float64Array.from(values).sort()[Math.ceil((percent * values.length) / 100) - 1]
}
