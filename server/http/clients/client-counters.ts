// The counters of one client at one node. They only grow. They are copied at the client's first
// request in each period, and a rate is the growth since the oldest copy within the window. So a
// request allocates nothing, and an idle client costs no time.

import { assert } from '../../base/assert.ts'
import { Histogram, LATENCY_SECONDS } from '../../base/histogram.ts'
import {
  CLIENT_WINDOW_SECONDS,
  type ClientFailure,
  type ClientRates,
  type ClientRefusal,
  type ClientRow,
  FAILURE_WINDOW_SECONDS,
  ratesOf,
  STREAK,
} from './client-report.ts'
import { classOf, type Ending } from './endings.ts'

const PERIODS = 5
const PERIOD_MS = (1000 * CLIENT_WINDOW_SECONDS) / PERIODS
/**
 * The newest period has only begun, so PERIODS cover less than the window. A report has one more:
 * whoever reads it once per window then misses no request.
 */
export const REPORT_PERIODS = PERIODS + 1
const FAILURE_PERIODS = (1000 * FAILURE_WINDOW_SECONDS) / PERIOD_MS

type Checkpoint = {
  readonly period: number
  readonly totals: ClientRates
  readonly latency: readonly number[]
  /** The failures within the period. */
  causes: Map<Ending, number> | null
  /** The calls within the period, by method. */
  readonly methods: Map<string, number>
}

/** A client's requests and failures within FAILURE_WINDOW_SECONDS. */
export type RecentCalls = {
  readonly name: string
  readonly requests: number
  /** The number of `requests` that repeat a failed one, at this node or another. */
  readonly retries: number
  readonly causes: ReadonlyMap<Ending, number>
  /** Seconds since the first and the last failure of the current streak. */
  readonly ages: { readonly first: number; readonly last: number } | null
}

/** Times are ms of `performance.now()`. */
export class ClientCounters {
  readonly totals = ratesOf(() => 0)
  readonly latency = new Histogram(LATENCY_SECONDS)
  watches = 0
  usedAt: number | null = null
  lastRefusal: ClientRefusal | null = null
  lastFailure: ClientFailure | null = null
  /** The open streams of key watches. */
  readonly subscriptions = new Set<{ readonly behindMs: number }>()
  private streakAt = 0
  private failedAt = Number.NEGATIVE_INFINITY
  /** The latest period in which anything was counted. */
  period = -1
  private readonly checkpoints: Checkpoint[] = []

  /** Call it before adding to `totals` or `latency`. */
  advance(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    if (period <= this.period) return
    this.period = period
    this.checkpoints.push({
      period,
      totals: { ...this.totals },
      latency: [...this.latency.counts],
      causes: null,
      methods: new Map(),
    })
    if (this.checkpoints.length > FAILURE_PERIODS) this.checkpoints.shift()
  }

  /** Call `advance` first. */
  addCalls(method: string, count: number): void {
    const { methods } = this.checkpoints.at(-1) ?? {}
    methods?.set(method, (methods.get(method) ?? 0) + count)
  }

  /** Adds failures to the recent calls. Call `advance` first. */
  addRecent(cause: Ending, count: number, nowMs: number): void {
    const current = this.checkpoints.at(-1)
    assert(current !== undefined, 'a period has begun')
    current.causes ??= new Map()
    current.causes.set(cause, (current.causes.get(cause) ?? 0) + count)
    if (classOf(cause) === 'dropped') return
    if (!this.isInStreak(nowMs)) this.streakAt = nowMs
    this.failedAt = nowMs
  }

  get keepsFailing(): boolean {
    return this.failedAt - this.streakAt >= 1000 * STREAK.secondsMin
  }

  get watchLagSeconds(): number {
    let most = 0
    for (const { behindMs } of this.subscriptions) most = Math.max(most, behindMs)
    return Math.round(most) / 1000
  }

  /** Null if the client has been idle. */
  recent(name: string, nowMs: number): RecentCalls | null {
    const first = firstPeriodAt(nowMs, FAILURE_PERIODS)
    if (this.period < first && !this.isInStreak(nowMs)) return null
    const periods = this.checkpoints.filter(({ period }) => period >= first)
    const causes = new Map<Ending, number>()
    for (const [cause, count] of periods.flatMap(one => [...(one.causes ?? [])]))
      causes.set(cause, (causes.get(cause) ?? 0) + count)
    const before = (periods[0] ?? this).totals
    const requests = this.totals.requests - before.requests
    const retries = this.totals.retries - before.retries
    const ages = { first: (nowMs - this.streakAt) / 1000, last: (nowMs - this.failedAt) / 1000 }
    return { name, requests, retries, causes, ages: this.isInStreak(nowMs) ? ages : null }
  }

  private isInStreak(nowMs: number): boolean {
    return nowMs - this.failedAt < 1000 * STREAK.gapSeconds
  }

  /** Counts bytes of a streamed response. */
  onStreamed(bytes: number): void {
    this.advance(performance.now())
    this.totals.bytesOut += bytes
  }

  onWatchEnded(count = 1): void {
    this.watches -= count
    this.usedAt = performance.now()
  }

  isActive(nowMs: number): boolean {
    return this.period >= firstPeriodAt(nowMs) || this.watchLagSeconds > 0
  }

  row(name: string, nowMs: number, periods: number = PERIODS): ClientRow {
    const { totals, watches, lastRefusal, lastFailure, watchLagSeconds } = this
    const first = firstPeriodAt(nowMs, periods)
    const seconds = (nowMs - first * PERIOD_MS) / 1000
    const start = this.checkpoints.find(({ period }) => period >= first)
    const rateOf = (count: number, before = count): number =>
      Math.round((100 * (count - before)) / seconds) / 100
    const calls = new Map<string, number>()
    for (const { methods } of this.checkpoints.filter(({ period }) => period >= first))
      for (const [method, count] of methods) calls.set(method, (calls.get(method) ?? 0) + count)
    const usedAt = watches > 0 ? nowMs : this.usedAt
    return {
      name,
      ...ratesOf(rate => rateOf(totals[rate], start?.totals[rate])),
      latency: [...this.latency.counts].map((count, at) => rateOf(count, start?.latency[at])),
      watches,
      lastUsedAt: usedAt === null ? null : Math.round(Date.now() - nowMs + usedAt),
      lastRefusal,
      lastFailure,
      watchLagSeconds,
      methods: [...calls].map(([method, count]) => ({ method, rate: rateOf(count, 0) })),
    }
  }
}

function firstPeriodAt(nowMs: number, periods: number = PERIODS): number {
  return Math.floor(nowMs / PERIOD_MS) - periods + 1
}
