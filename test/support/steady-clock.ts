// Importing this file replaces the timers and the monotonic clock of the process, for tests that
// combine real sockets with timeouts. The clock follows real time, but by at most STEP_MS per turn
// of the event loop. While the process computes or waits for a core it stands still, so a slow
// machine makes such a test longer and does not change its outcome.
// Date.now() and Node's own socket timeouts stay real.

import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import promises from 'node:timers/promises'
import type { Test } from 'uvu'

const STEP_MS = 2
/** In virtual time. A message through a proxy takes three turns, as in a network with a 6 ms round trip. */
const TURN_MS = 1
/** The deadline of a request that a test has left unanswered would delay the exit by seconds. */
const AFTER_TESTS_STEP_MS = 100
/** Each reading advances the clock, so that a busy loop which waits for it ends. */
const READING_MS = 0.001

const real = { ...timers, now: performance.now.bind(performance) }
const pending = new Set<Timer>()
let nowMs = real.now()
/** No timer is due before this time. */
let earliestMs = 0
let steppedAt = nowMs
let isVirtual = false
const driver = real.setInterval(() => isVirtual || step(), 1).unref()

class Timer {
  dueMs = 0
  private isReferenced = true
  private isClosed = false
  private readonly callback: () => void
  private readonly delayMs: number
  private readonly repeats: boolean

  constructor(callback: () => void, delayMs: number, repeats: boolean) {
    this.callback = callback
    this.delayMs = delayMs >= 1 && delayMs < 2 ** 31 ? delayMs : 1 // as Node does
    this.repeats = repeats
    this.refresh()
  }

  fire(): void {
    pending.delete(this)
    if (this.repeats) this.refresh()
    this.callback()
  }

  refresh(): this {
    this.dueMs = nowMs + this.delayMs
    earliestMs = Math.min(earliestMs, this.dueMs)
    if (!this.isClosed) pending.add(this)
    return this.isReferenced ? this.ref() : this
  }

  close(): void {
    this.isClosed = true
    pending.delete(this)
  }

  ref(): this {
    this.isReferenced = true
    driver.ref()
    return this
  }

  unref(): this {
    this.isReferenced = false
    return this
  }

  hasRef(): boolean {
    return this.isReferenced
  }
}

/**
 * From now on the clock, and Date.now(), advance by TURN_MS in every turn of the event loop, which
 * never sleeps. This suits only work within the process and over loopback, where bytes arrive by the
 * next turn. Returns the function that ends it.
 */
export function useVirtualTime(): () => void {
  const offsetMs = Date.now() - nowMs
  Date.now = () => Math.floor(offsetMs + nowMs)
  const turn = () => isVirtual && step().then(() => real.setImmediate(turn))
  isVirtual = true
  turn()
  return () => {
    isVirtual = false
  }
}

/** Runs the tests of a suite in virtual time, which begins after its earlier `before` hooks. */
export function runInVirtualTime(suite: Pick<Test, 'before' | 'after'>): void {
  let end = (): void => undefined
  suite.before(() => {
    end = useVirtualTime()
  })
  suite.after(() => end())
}

async function step(): Promise<void> {
  const at = real.now()
  nowMs += isVirtual ? TURN_MS : Math.min(STEP_MS, at - steppedAt)
  // uvu sets the exit code after the last test.
  if (process.exitCode !== undefined) nowMs += AFTER_TESTS_STEP_MS
  steppedAt = at
  if (isVirtual && nowMs < earliestMs) return
  const due = [...pending].filter(({ dueMs }) => dueMs <= nowMs).sort((a, b) => a.dueMs - b.dueMs)
  for (const timer of due) {
    if (pending.has(timer) && timer.dueMs <= nowMs) timer.fire()
    // Promises settle between two timers, as they do in Node.
    await new Promise(done => queueMicrotask(() => process.nextTick(done)))
  }
  earliestMs = Number.POSITIVE_INFINITY
  for (const { dueMs } of pending) earliestMs = Math.min(earliestMs, dueMs)
  if (![...pending].some(timer => timer.hasRef())) driver.unref()
}

function now(): number {
  nowMs += READING_MS
  return nowMs
}

function hrtime([seconds, nanos]: readonly [number, number] = [0, 0]): [number, number] {
  const total = Math.floor(now() * 1e6) - seconds * 1e9 - nanos
  return [Math.floor(total / 1e9), total % 1e9]
}

function scheduler(repeats: boolean) {
  return (callback: (...args: unknown[]) => void, ms = 1, ...args: unknown[]): Timer =>
    new Timer(() => callback(...args), ms, repeats)
}

function clear(timer?: Timer | NodeJS.Timeout): void {
  if (timer instanceof Timer) timer.close()
  else real.clearTimeout(timer)
}

function sleep(ms = 1, value?: unknown, options: timers.TimerOptions = {}): Promise<unknown> {
  const { signal, ref = true } = options
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.close()
      const error = new Error('The operation was aborted', { cause: signal?.reason })
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }))
    }
    const finish = (): void => {
      signal?.removeEventListener('abort', abort)
      resolve(value)
    }
    const timer = new Timer(finish, ms, false)
    if (!ref) timer.unref()
    if (signal?.aborted) abort()
    else signal?.addEventListener('abort', abort, { once: true })
  })
}

function timeoutSignal(ms: number): AbortSignal {
  const controller = new AbortController()
  const reason = new DOMException('The operation timed out', 'TimeoutError')
  new Timer(() => controller.abort(reason), ms, false).unref()
  return controller.signal
}

for (const holder of [globalThis, timers]) {
  Object.assign(holder, { setTimeout: scheduler(false), setInterval: scheduler(true) })
  Object.assign(holder, { clearTimeout: clear, clearInterval: clear })
}
Object.assign(promises, { setTimeout: sleep })
AbortSignal.timeout = timeoutSignal
performance.now = now
process.hrtime = Object.assign(hrtime, { bigint: () => BigInt(Math.floor(now() * 1e6)) })
syncBuiltinESMExports()
