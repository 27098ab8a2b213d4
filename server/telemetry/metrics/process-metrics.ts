// Metrics of every process: event-loop utilization and lag, its build, and its certificates'
// expiry.

import { type EventLoopUtilization, performance } from 'node:perf_hooks'
import { Histogram, LATENCY_SECONDS } from '../../base/histogram.ts'
import { recentCrashes } from '../../process/crash-streak.ts'
import { processTls } from '../../tls/process-tls.ts'
import { FreezeMeter } from './freeze-meter.ts'
import type { SourcesOf } from './metric-sources.ts'

export type ProcessFamilyName =
  | 'build_info'
  | 'recent_crashes'
  | 'tls_expiry_timestamp_seconds'
  | 'event_loop_frozen_ratio'
  | 'event_loop_lag_seconds'
  | 'event_loop_utilization_ratio'

/**
 * The intervals at which timer lag is sampled: while busy, while idle, and shortly after the
 * process was frozen (freeze-meter.ts). An idle process has no lag, so it is woken less often.
 */
const BUSY_SAMPLE_MS = 250
const IDLE_SAMPLE_MS = 2_000
const FROZEN_SAMPLE_MS = 50
/** The utilization since the last sample above which the process counts as busy. */
const BUSY_SHARE = 0.05

/** Samples the event loop until `stop` is called. */
export function watchProcess(version: string): {
  readonly sources: SourcesOf<ProcessFamilyName>
  stop(): void
} {
  const lag = new Histogram(LATENCY_SECONDS)
  const freezes = new FreezeMeter()
  let timer: NodeJS.Timeout
  let sampled: EventLoopUtilization = performance.eventLoopUtilization()
  const sampleIn = (ms: number): void => {
    const dueAt = performance.now() + ms
    timer = setTimeout(() => {
      const firedAt = performance.now()
      lag.add(Math.max(0, firedAt - dueAt) / 1000)
      freezes.onTimer({ dueAt, firedAt })
      const now = performance.eventLoopUtilization()
      const { utilization } = performance.eventLoopUtilization(now, sampled)
      sampled = now
      if (freezes.isSuspicious(firedAt)) return sampleIn(FROZEN_SAMPLE_MS)
      // Add jitter to the interval. Otherwise the timer could always fall between periodic freezes,
      // and miss them.
      sampleIn(
        (utilization > BUSY_SHARE ? BUSY_SAMPLE_MS : IDLE_SAMPLE_MS) * (0.75 + Math.random() / 2),
      )
    }, ms)
    timer.unref()
  }
  sampleIn(BUSY_SAMPLE_MS)
  const sources: SourcesOf<ProcessFamilyName> = {
    build_info: () => [{ labels: { version, node_version: process.version }, value: 1 }],
    tls_expiry_timestamp_seconds: () =>
      Object.entries(processTls()?.loaded.expiry ?? {}).map(([certificate, ms]) => ({
        labels: { certificate },
        value: ms / 1000,
      })),
    recent_crashes: () => recentCrashes(),
    event_loop_frozen_ratio: () => freezes.ratio(performance.now()),
    event_loop_lag_seconds: () => lag,
    event_loop_utilization_ratio: utilizationMeter(),
  }
  return { sources, stop: () => clearTimeout(timer) }
}

/** Returns a function that gives the event loop's utilization since its previous call. */
export function utilizationMeter(): () => number {
  let before: EventLoopUtilization = performance.eventLoopUtilization()
  return () => {
    const now = performance.eventLoopUtilization()
    const { utilization } = performance.eventLoopUtilization(now, before)
    before = now
    return utilization
  }
}
