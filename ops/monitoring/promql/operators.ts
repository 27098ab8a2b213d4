// PromQL's operators, aggregations and histogram quantiles over instant vectors.

import { groupsBy } from '../../../server/base/group-by.ts'
import { pick, type Series, signatureOf, type Vector } from './series.ts'

export type Value = number | Vector

export type Matching = {
  /** The labels to match on; null for all labels. */
  readonly on: readonly string[] | null
  /** The side of `group_left` or `group_right`. */
  readonly many: 'left' | 'right' | null
}

/** Arithmetic returns a number. A comparison returns a boolean, which filters the series. */
type Operator = (left: number, right: number) => number | boolean

const OPERATORS: Readonly<Record<string, Operator>> = {
  '+': (left, right) => left + right,
  '-': (left, right) => left - right,
  '*': (left, right) => left * right,
  '/': (left, right) => left / right,
  '==': (left, right) => left === right,
  '!=': (left, right) => left !== right,
  '<': (left, right) => left < right,
  '<=': (left, right) => left <= right,
  '>': (left, right) => left > right,
  '>=': (left, right) => left >= right,
}

const AGGREGATIONS: Readonly<Record<string, (values: readonly number[]) => number>> = {
  sum: values => values.reduce((sum, value) => sum + value),
  // As in Prometheus, `min` and `max` are NaN only if all values are NaN.
  min: values => values.reduce((min, value) => (value < min || Number.isNaN(min) ? value : min)),
  max: values => values.reduce((max, value) => (value > max || Number.isNaN(max) ? value : max)),
  count: values => values.length,
}

export function unsupported(what: string): never {
  throw new SyntaxError(`the health check cannot evaluate ${what}`)
}

export function vectorOf(value: Value): Vector {
  return typeof value === 'number' ? unsupported('a scalar in place of a vector') : value
}

export function binary(name: string, matching: Matching): (left: Value, right: Value) => Value {
  const filter = (kept: Value, other: Value, isMatched: boolean): Vector => {
    const keys = new Set(vectorOf(other).map(({ labels }) => signatureOf(labels, matching.on)))
    return vectorOf(kept).filter(
      one => keys.has(signatureOf(one.labels, matching.on)) === isMatched,
    )
  }
  if (name === 'and') return (left, right) => filter(left, right, true)
  if (name === 'unless') return (left, right) => filter(left, right, false)
  if (name === 'or') return (left, right) => [...vectorOf(left), ...filter(right, left, false)]
  const operator = OPERATORS[name] ?? unsupported(name)
  return (left, right) => {
    if (typeof left === 'number') {
      if (typeof right === 'number') return Number(operator(left, right))
      return right.flatMap(one => resultOf(one, operator(left, one.value)))
    }
    if (typeof right !== 'number') return join(left, right, operator, matching)
    return left.flatMap(one => resultOf(one, operator(one.value, right)))
  }
}

function join(left: Vector, right: Vector, operator: Operator, { on, many }: Matching): Vector {
  const [outer, inner] = many === 'right' ? [right, left] : [left, right]
  const partners = new Map(inner.map(one => [signatureOf(one.labels, on), one]))
  return outer.flatMap(one => {
    const partner = partners.get(signatureOf(one.labels, on))
    if (partner === undefined) return []
    const [first, second] = many === 'right' ? [partner, one] : [one, partner]
    const labels = many === null && on !== null ? pick(one.labels, on) : one.labels
    return resultOf({ ...first, labels }, operator(first.value, second.value))
  })
}

function resultOf(series: Series, result: number | boolean): Vector {
  if (typeof result === 'number') return [{ labels: series.labels, value: result }]
  return result ? [series] : []
}

export function aggregation(name: string, by: readonly string[]): (input: Vector) => Vector {
  const reduce = AGGREGATIONS[name] ?? unsupported(name)
  return input =>
    groupsBy(input, ({ labels }) => signatureOf(labels, by)).map(group => ({
      labels: pick(group[0].labels, by),
      value: reduce(group.map(({ value }) => value)),
    }))
}

/**
 * Computes `histogram_quantile`, interpolating within a bucket. An empty histogram gives NaN. All
 * input series must have the same label names.
 */
export function histogramQuantile(quantile: number, input: Vector): Vector {
  const names = Object.keys(input[0]?.labels ?? {}).filter(name => name !== 'le')
  return groupsBy(input, ({ labels }) => signatureOf(labels, names)).map((buckets): Series => {
    const labels = pick(buckets[0].labels, names)
    const group = buckets.map(({ labels: { le }, value }) => {
      return { count: value, bound: le === '+Inf' ? Number.POSITIVE_INFINITY : Number(le) }
    })
    group.sort((one, other) => one.bound - other.bound)
    if (group.at(-1)?.bound !== Number.POSITIVE_INFINITY) return { labels, value: Number.NaN }
    // Buckets are cumulative, but their rates need not be: a restart may reset only some of them.
    let total = 0
    for (const bucket of group) {
      total = Math.max(total, bucket.count)
      bucket.count = total
    }
    const rank = quantile * total
    const index = group.findIndex(({ count }) => count >= rank)
    const [lower = { bound: 0, count: 0 }, upper] = [group[index - 1], group[index]]
    if (rank === 0 || upper === undefined) return { labels, value: Number.NaN }
    if (!Number.isFinite(upper.bound)) return { labels, value: lower.bound, isLowerBound: true }
    const share = (rank - lower.count) / (upper.count - lower.count)
    return { labels, value: lower.bound + (upper.bound - lower.bound) * share }
  })
}
