// The cluster's wall clock, estimated from the `Date` headers of its nodes. Backups and restores
// use it, so that a wrong clock on the machine that runs them neither misdates a cut nor expires a
// key.

import type { Answer, Connections } from '../../../server/client/connection/connections.ts'

/**
 * One node's clock offset: its wall time minus this process's monotonic time lies between `low` and
 * `high`. `at` is the monotonic time of the measurement.
 */
type Sample = { readonly low: number; readonly high: number; readonly at: number }

/** The `Date` header has whole seconds. */
const RESOLUTION_MS = 1_000
/** How far clocks may differ and still agree. Busy servers renew their cached `Date` late. */
const TOLERANCE_MS = 2_000
/** A node's sample stops counting once another is this much newer. */
const SAMPLE_AGE_MS = 60_000
const NODES_MAX = 9
const MEASURE_MS = 500

export class ClusterClock {
  private readonly samples = new Map<string, Sample>()

  /**
   * The cluster's time, ms since 1970. Uses the more precise local clock while at least half of the
   * nodes agree with it.
   */
  now(): number {
    return Date.now() - this.skewMs
  }

  /**
   * How far the local clock is ahead of the cluster's; 0 if they agree, or if no node has
   * responded.
   */
  get skewMs(): number {
    const local = Date.now() - performance.now()
    const samples = [...this.samples.values()]
    const agreeing = samples.filter(
      ({ low, high }) => local >= low - TOLERANCE_MS && local <= high + TOLERANCE_MS,
    )
    if (2 * agreeing.length >= samples.length) return 0
    const offsets = samples.map(({ low, high }) => (low + high) / 2).sort((a, b) => a - b)
    return Math.round(local - (offsets[(offsets.length - 1) >> 1] ?? local))
  }

  /** Takes a sample from a response's `Date` header. `sentAt` is the request's monotonic time. */
  observe(url: string, answer: Answer, sentAt: number): void {
    const date = answer.type === 'failed' ? Number.NaN : Date.parse(String(answer.headers.date))
    if (Number.isNaN(date)) return
    const at = performance.now()
    this.samples.set(url, { low: date - at, high: date + RESOLUTION_MS - sentAt, at })
    for (const [node, sample] of this.samples) {
      if (at - sample.at > SAMPLE_AGE_MS) this.samples.delete(node)
    }
  }

  /** Samples the clocks of the first few nodes. Resolves to whether any clock is now known. */
  async measure(
    connections: Connections,
    urls: readonly string[],
    timeoutMs: number,
  ): Promise<boolean> {
    const request = { method: 'GET', path: '/healthz', headers: {} } as const
    const nodes = [...new Set(urls)].filter(Boolean).slice(0, NODES_MAX)
    const round = (timeoutMs: number) =>
      nodes.map(async url => {
        const sentAt = performance.now()
        this.observe(url, await connections.exchange(url, request, { timeoutMs }), sentAt)
      })
    // A short timeout comes first, so that a frozen node costs little. The full timeout is used
    // only if no node responded.
    await Promise.all(round(Math.min(MEASURE_MS, timeoutMs)))
    if (this.samples.size === 0) await Promise.all(round(timeoutMs))
    return this.samples.size > 0
  }
}
