// Periodic work runs at multiples of its period on the monotonic clock. The timers of all replicas
// of a process then fire in one wake-up.

import { nextMultiple } from '../base/cadence.ts'
import { monotonicMicros } from './clock.ts'

/** Node's timers can fire a millisecond early, which must not run the work twice. */
const EARLY_MS = 2

/** The delay until the next multiple of the period. */
export function alignedDelay(periodMs: number, nowMs: number = monotonicMicros() / 1000): number {
  const wholeMs = Math.floor(nowMs)
  return nextMultiple(wholeMs + EARLY_MS, periodMs) - wholeMs
}

/** Like `setInterval`, but aligned, and without keeping the process alive. Returns its stop. */
export function every(periodMs: number, work: () => void): () => void {
  let timer: NodeJS.Timeout
  const arm = (): void => {
    timer = setTimeout(() => {
      arm()
      work()
    }, alignedDelay(periodMs)).unref()
  }
  arm()
  return () => clearTimeout(timer)
}
