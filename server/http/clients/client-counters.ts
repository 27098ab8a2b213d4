// The counters of one client at one node. They only grow. They are copied at the client's first
// request in each period, and a rate is the growth since the oldest copy within the window. So a
// request allocates nothing, and an idle client costs no time.

import { Histogram, LATENCY_SECONDS } from '../../base/histogram.ts'
import {
  CLIENT_WINDOW_SECONDS,
  type ClientRates,
  type ClientRefusal,
  type ClientRow,
  ratesOf,
} from './client-report.ts'

const PERIODS = 5
const PERIOD_MS = (1000 * CLIENT_WINDOW_SECONDS) / PERIODS

type Checkpoint = {
  readonly period: number
  readonly totals: ClientRates
  readonly latency: readonly number[]
}

/** Times are ms of `performance.now()`. */
export class ClientCounters {
  readonly totals = ratesOf(() => 0)
  readonly latency = new Histogram(LATENCY_SECONDS)
  watches = 0
  usedAt: number | null = null
  lastRefusal: ClientRefusal | null = null
  /** The latest period in which anything was counted. */
  period = -1
  private readonly checkpoints: Checkpoint[] = []

  /** Call it before adding to `totals` or `latency`. */
  advance(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    if (period <= this.period) return
    this.period = period
    this.checkpoints.push({ period, totals: { ...this.totals }, latency: [...this.latency.counts] })
    if (this.checkpoints.length > PERIODS) this.checkpoints.shift()
  }

  /** Counts bytes of a streamed response. */
  onStreamed(bytes: number): void {
    this.advance(performance.now())
    this.totals.bytesOut += bytes
  }

  onWatchEnded(): void {
    this.watches -= 1
    this.usedAt = performance.now()
  }

  isActive(nowMs: number): boolean {
    return this.period >= firstPeriodAt(nowMs)
  }

  row(name: string, nowMs: number): ClientRow {
    const { totals, watches, lastRefusal } = this
    const first = firstPeriodAt(nowMs)
    const seconds = (nowMs - first * PERIOD_MS) / 1000
    const start = this.checkpoints.find(({ period }) => period >= first)
    const rateOf = (count: number, before = count): number =>
      Math.round((100 * (count - before)) / seconds) / 100
    const usedAt = watches > 0 ? nowMs : this.usedAt
    return {
      name,
      ...ratesOf(rate => rateOf(totals[rate], start?.totals[rate])),
      latency: [...this.latency.counts].map((count, at) => rateOf(count, start?.latency[at])),
      watches,
      lastUsedAt: usedAt === null ? null : Math.round(Date.now() - nowMs + usedAt),
      lastRefusal,
    }
  }
}

function firstPeriodAt(nowMs: number): number {
  return Math.floor(nowMs / PERIOD_MS) - PERIODS + 1
}
