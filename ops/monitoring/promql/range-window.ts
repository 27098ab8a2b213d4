// PromQL's range functions, computed as in Prometheus, with one difference: a window is cut to the
// time that was observed, because `shardctl health` must judge a rate after two scrapes.

import { unsupported } from './operators.ts'
import { type Labels, type Series, signatureOf, type Vector } from './series.ts'

/**
 * With less history than this, `predict_linear` returns the last value: a trend of a few seconds
 * says nothing about the next hours.
 */
const TREND_SECONDS_MIN = 300
/** A series within this many sample intervals of the window's edge is extrapolated to that edge. */
const EDGE_INTERVALS = 1.1

/** The samples of one series, oldest first. Times are in ms. */
type Samples = { readonly labels: Labels; readonly times: number[]; readonly values: number[] }
type Bounds = { readonly start: number; readonly end: number }

/** Computes a range function for one series. NaN means that the series has no result. */
type RangeFunction = (samples: Samples, bounds: Bounds, argument: number) => number

const FUNCTIONS: Readonly<Record<string, RangeFunction>> = {
  rate: (samples, bounds) => increase(samples, bounds) / secondsOf(bounds),
  increase,
  changes: ({ values }) => sumOfSteps(values, (previous, value) => Number(previous !== value)),
  avg_over_time: ({ values }) => meanOf(values),
  predict_linear: (samples, bounds, secondsAhead) =>
    secondsOf(bounds) < TREND_SECONDS_MIN
      ? (samples.values.at(-1) ?? Number.NaN)
      : predictLinear(samples, bounds.end + secondsAhead * 1000),
}

export class RangeWindow {
  private readonly function: RangeFunction
  private readonly rangeMs: number
  private readonly series = new Map<string, Samples>()
  /** The times of the first and the latest snapshot. */
  private observed: Bounds | null = null

  /** The window always reaches back to the previous snapshot, even with a range of 0. */
  constructor(name: string, rangeMs: number) {
    this.function = FUNCTIONS[name] ?? unsupported(name)
    this.rangeMs = rangeMs
  }

  get isEmpty(): boolean {
    return this.series.size === 0
  }

  /** Adds the samples taken at `at` (ms), and returns the function's value for each series. */
  advance(at: number, samples: Vector, argument: number): Vector {
    const bounds = this.moveTo(at)
    for (const sample of samples) this.add(at, sample)
    const results: Series[] = []
    for (const [key, one] of this.series) {
      while ((one.times[0] ?? at) < bounds.start) {
        one.times.shift()
        one.values.shift()
      }
      if (one.times.length === 0) {
        this.series.delete(key)
        continue
      }
      const value = this.function(one, bounds, argument)
      if (!Number.isNaN(value)) results.push({ labels: one.labels, value })
    }
    return results
  }

  private moveTo(at: number): Bounds {
    // Observation begins anew when the clock is set back.
    if (this.observed === null || at < this.observed.end) {
      this.series.clear()
      this.observed = { start: at, end: at }
    }
    const { start: first, end: previous } = this.observed
    this.observed = { start: first, end: at }
    return { start: Math.max(first, Math.min(at - this.rangeMs, previous)), end: at }
  }

  private add(at: number, { labels, value }: Series): void {
    const key = signatureOf(labels)
    const samples = this.series.getOrInsertComputed(key, () => ({ labels, times: [], values: [] }))
    samples.times.push(at)
    samples.values.push(value)
  }
}

/**
 * A counter's growth, extrapolated to the window's edges unless the series begins or ends inside.
 */
function increase({ times, values }: Samples, { start, end }: Bounds): number {
  const [firstAt = end, lastAt = end, first = 0] = [times[0], times.at(-1), values[0]]
  const sampledMs = lastAt - firstAt
  if (sampledMs === 0) return Number.NaN
  // A counter that fell was reset by a restart.
  const growth = sumOfSteps(values, (previous, value) =>
    value < previous ? value : value - previous,
  )
  const intervalMs = sampledMs / (times.length - 1)
  const extension = (gapMs: number): number =>
    gapMs < intervalMs * EDGE_INTERVALS ? gapMs : intervalMs / 2
  // Never extrapolate back beyond the time at which the counter was zero.
  const sinceZeroMs = growth > 0 ? (sampledMs * first) / growth : Number.POSITIVE_INFINITY
  const beforeMs = extension(Math.min(firstAt - start, sinceZeroMs))
  return (growth * (beforeMs + sampledMs + extension(end - lastAt))) / sampledMs
}

/** The value of the least-squares line at `at`. */
function predictLinear({ times, values }: Samples, at: number): number {
  const [meanTime, meanValue] = [meanOf(times), meanOf(values)]
  let [covariance, variance] = [0, 0]
  for (const [index, time] of times.entries()) {
    covariance += (time - meanTime) * ((values[index] ?? 0) - meanValue)
    variance += (time - meanTime) ** 2
  }
  return meanValue + (covariance / variance) * (at - meanTime)
}

function sumOfSteps(
  values: readonly number[],
  step: (previous: number, value: number) => number,
): number {
  let [sum, previous] = [0, values[0] ?? 0]
  for (const value of values) {
    sum += step(previous, value)
    previous = value
  }
  return sum
}

function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value) / values.length
}

function secondsOf({ start, end }: Bounds): number {
  return (end - start) / 1000
}
