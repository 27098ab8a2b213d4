// PromQL's functions over time, without storing samples. Each series has a running total and about
// ten checkpoints of it, so three days cost no more memory than a minute. A window may therefore be
// a tenth too short. Unlike Prometheus, a rate is taken over the part of the window that was observed.

import { unsupported } from './operators.ts'
import { type Labels, type Series, signatureOf, type Vector } from './series.ts'

const CHECKPOINTS = 10
/** A trend of a few seconds says nothing about the next hours. */
const TREND_SECONDS_MIN = 300

type Checkpoint = { readonly at: number; readonly total: number }
type History = {
  readonly labels: Labels
  readonly checkpoints: Checkpoint[]
  latest: Checkpoint
  value: number
}

type RangeFunction = {
  /** What a sample adds to the running total. */
  readonly step: (previous: number, value: number, seconds: number) => number
  readonly result: (growth: number, seconds: number, value: number, argument: number) => number
}

/** A counter that fell was reset by a restart. */
const counted = (previous: number, value: number): number =>
  value < previous ? value : value - previous

const FUNCTIONS: Readonly<Record<string, RangeFunction>> = {
  rate: { step: counted, result: (growth, seconds) => growth / seconds },
  increase: { step: counted, result: growth => growth },
  changes: { step: (previous, value) => Number(previous !== value), result: growth => growth },
  avg_over_time: {
    step: (_, value, seconds) => value * seconds,
    result: (growth, seconds, value) => (seconds === 0 ? value : growth / seconds),
  },
  predict_linear: {
    step: (previous, value) => value - previous,
    result: (growth, seconds, value, ahead) =>
      seconds < TREND_SECONDS_MIN ? value : value + (growth / seconds) * ahead,
  },
}

export class RangeWindow {
  private readonly function: RangeFunction
  private readonly rangeMs: number
  private readonly histories = new Map<string, History>()

  /** The window always reaches back to the previous sample, even with a range of 0. */
  constructor(name: string, rangeMs: number) {
    this.function = FUNCTIONS[name] ?? unsupported(name)
    this.rangeMs = rangeMs
  }

  get isEmpty(): boolean {
    return this.histories.size === 0
  }

  /** Adds the samples of `at` (ms), and gives the function's value for each series in the window. */
  advance(at: number, samples: Vector, argument: number): Vector {
    for (const sample of samples) this.add(at, sample)
    const results: Series[] = []
    for (const [key, { labels, checkpoints, latest, value }] of this.histories) {
      const start = at - this.rangeMs
      if (latest.at < start) {
        this.histories.delete(key)
        continue
      }
      while (checkpoints.length > 1 && (checkpoints[0]?.at ?? at) < start) checkpoints.shift()
      const [first = latest] = checkpoints
      const seconds = (latest.at - first.at) / 1000
      const result = this.function.result(latest.total - first.total, seconds, value, argument)
      if (!Number.isNaN(result)) results.push({ labels, value: result })
    }
    return results
  }

  private add(at: number, { labels, value }: Series): void {
    const key = signatureOf(labels)
    const history = this.histories.get(key)
    if (history === undefined) {
      this.histories.set(key, { labels, checkpoints: [], latest: { at, total: 0 }, value })
      return
    }
    const { checkpoints, latest } = history
    const spacing = latest.at - (checkpoints.at(-1)?.at ?? Number.NEGATIVE_INFINITY)
    if (spacing >= this.rangeMs / CHECKPOINTS) checkpoints.push(latest)
    const step = this.function.step(history.value, value, (at - latest.at) / 1000)
    history.latest = { at, total: latest.total + step }
    history.value = value
  }
}
