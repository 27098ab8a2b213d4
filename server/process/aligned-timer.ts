// The periodic work of a process, on one timer. At rest a wake-up costs more than the work, so
// chores run at multiples of their period, and so together. A process with replicas is woken by every
// heartbeat anyway, and does its chores then (node/turns.ts): its timer fires only if those stay away.

import { AsyncResource } from 'node:async_hooks'
import { nextMultiple } from '../base/cadence.ts'
import { HEARTBEAT_MS } from '../base/limits.ts'
import { monotonicMicros } from './clock.ts'

type Chore = { readonly periodMs: number; readonly work: () => void; dueAt: number }

/** Node's timers can fire a millisecond early, which must not run the work twice. */
const EARLY_MS = 2

const chores = new Set<Chore>()
let timer: NodeJS.Timeout | undefined
/** From when the first chore may run. All times are in ms of the monotonic clock. */
let readyAt = Number.POSITIVE_INFINITY

/** The delay until the next multiple of the period. */
export function alignedDelay(periodMs: number, nowMs: number = monotonicMicros() / 1000): number {
  const wholeMs = Math.floor(nowMs)
  return nextMultiple(wholeMs + EARLY_MS, periodMs) - wholeMs
}

/**
 * Like `setInterval`, but aligned unless `firstMs` is given, and without keeping the process alive.
 * The work may run up to HEARTBEAT_MS early. Returns its stop.
 */
export function every(periodMs: number, work: () => void, firstMs?: number): () => void {
  const now = Math.floor(monotonicMicros() / 1000)
  const dueAt = now + (firstMs ?? alignedDelay(periodMs, now))
  // The shared timer would otherwise run the work in the async context of another caller.
  const chore = { periodMs, work: AsyncResource.bind(work), dueAt }
  chores.add(chore)
  arm(now)
  return () => void chores.delete(chore)
}

/** Call it when the process is awake anyway. Runs the chores that precede the next heartbeat. */
export function runChoresEarly(): void {
  const now = monotonicMicros() / 1000
  if (now >= readyAt) run(now)
}

function readyAtOf({ dueAt, periodMs }: Chore): number {
  return dueAt - Math.min(HEARTBEAT_MS, periodMs / 2)
}

function run(now: number): void {
  const due = [...chores].filter(chore => now >= readyAtOf(chore))
  // After a stall, the missed runs are skipped, and so is one that would follow at once.
  for (const chore of due)
    chore.dueAt += nextMultiple(Math.max(0, now - chore.dueAt + chore.periodMs / 2), chore.periodMs)
  arm(now)
  for (const chore of due) if (chores.has(chore)) chore.work()
}

function arm(now: number): void {
  clearTimeout(timer)
  let dueAt = Number.POSITIVE_INFINITY
  readyAt = Number.POSITIVE_INFINITY
  for (const chore of chores) {
    dueAt = Math.min(dueAt, chore.dueAt)
    readyAt = Math.min(readyAt, readyAtOf(chore))
  }
  if (chores.size === 0) return
  timer = setTimeout(() => run(monotonicMicros() / 1000), Math.max(1, Math.ceil(dueAt - now)))
  timer.unref()
}
