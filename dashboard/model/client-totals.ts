// What each client or keyspace has sent within a time range, from the recorded samples.

import { type ClientPart, figuresOver, recordedMsOf } from '../recorder/client-history.ts'
import { KEPT_CLIENTS_MAX } from '../recorder/client-sample.ts'
import type { Recorder } from '../recorder/recorder.ts'
import type { Samples } from '../recorder/sample-store.ts'
import { wholeParam } from './params.ts'
import { rangeOf, type TimeRange } from './time-range.ts'

export const TOTAL_ORDERS = ['requests', 'failed', 'conflicts', 'bytes', 'p99', 'name'] as const
export type TotalOrder = (typeof TOTAL_ORDERS)[number]

/** Sums over the range, but `p99` is the highest in seconds, and 0 without a timed request. */
export type ClientTotal = { readonly name: string } & Readonly<
  Record<Exclude<TotalOrder, 'name'>, number>
>

export type ClientTotals = {
  readonly range: TimeRange
  /** How much of the range was recorded. */
  readonly recordedMs: number
  /** Whether a sample may have had no room for all that were active. */
  readonly isCrowded: boolean
  /** The requests of all, and the number of rows that match the search. */
  readonly requests: number
  readonly count: number
  readonly by: TotalOrder
  readonly skip: number
  readonly rows: readonly ClientTotal[]
}

export const CLIENTS_PER_PAGE = 25

type Sums = Pick<ClientTotals, 'recordedMs' | 'isCrowded' | 'rows'>

/** An open page loads every second, and the sums of 100 clients take over 100 ms. */
const lastSums = new WeakMap<Recorder, { readonly key: string; readonly sums: Sums }>()
const SUMS_KEPT_MS = 10_000

/** Takes the range, `search`, `by` and `skip` from the query. */
export async function totalsOf(
  part: ClientPart,
  query: URLSearchParams,
  { recorder, now }: { readonly recorder: Recorder; readonly now: number },
): Promise<ClientTotals> {
  const range = rangeOf(query, now)
  const key = JSON.stringify([part, range.fields, Math.floor(now / SUMS_KEPT_MS)])
  const last = lastSums.get(recorder)
  const sums =
    last?.key === key ? last.sums : sumsOf(await recorder.samples(range.from, range.to), part)
  lastSums.set(recorder, { key, sums })
  const search = query.get('search')?.trim().toLowerCase() ?? ''
  const by = TOTAL_ORDERS.find(order => order === query.get('by')) ?? 'requests'
  const found = sums.rows
    .filter(({ name }) => name.toLowerCase().includes(search))
    .sort(
      (one, other) => (by === 'name' ? 0 : other[by] - one[by]) || (one.name < other.name ? -1 : 1),
    )
  const skip = skipIn(query.get('skip'), found.length)
  const requests = sums.rows.reduce((sum, one) => sum + one.requests, 0)
  const rows = found.slice(skip, skip + CLIENTS_PER_PAGE)
  return { ...sums, range, requests, count: found.length, by, skip, rows }
}

function sumsOf({ samples }: Samples, part: ClientPart): Sums {
  const recordedMs = recordedMsOf(samples, part)
  const seconds = recordedMs / 1000
  const rows = figuresOver(samples, part)
    .filter(([name, one]) => !isMethod(name) && one.requests + one.failed + one.bytes > 0)
    .map(([name, { requests, failed, conflicts, bytes, p99 }]) => ({
      name,
      requests: requests * seconds,
      failed: failed * seconds,
      conflicts: conflicts * seconds,
      bytes: bytes * seconds,
      p99,
    }))
  const isCrowded = samples.some(
    sample =>
      Object.keys(sample[part] ?? {}).filter(name => !isMethod(name)).length > KEPT_CLIENTS_MAX,
  )
  return { recordedMs, isCrowded, rows }
}

function isMethod(row: string): boolean {
  return row.includes('/')
}

/** The first row of a page. A list that has shrunk below it starts over. */
export function skipIn(field: string | null, count: number): number {
  return wholeParam(field, 0, count - 1) ?? 0
}
