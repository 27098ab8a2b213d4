// The retry loop of a call, and the deadline that bounds all its attempts. Once an attempt may have
// had an effect, no later rejection can rule that out, so the final error says `unknown`.

import { setTimeout as sleep } from 'node:timers/promises'
import { ShardglassError } from '../problem.ts'
import type { TraceOptions } from '../trace/context.ts'
import { addAbortListener, removeAbortListener } from './abort-listeners.ts'
import { DeadlineList, TIMER_MS_MAX, type Timed } from './deadline-list.ts'
import { RetryReport } from './retry-report.ts'

const BACKOFF_MS_MIN = 10
/**
 * The longest pause between attempts. An election takes under a second, so a longer pause would
 * only delay the recovery.
 */
const BACKOFF_MS_MAX = 150
/** No attempt starts with less time left: it would only turn `not_applied` into `unknown`. */
const ATTEMPT_MS_MIN = 3
/** The most retries in a row without a pause: two nodes may redirect to each other. */
const IMMEDIATE_RETRIES_MAX = 3

export type CallOptions = TraceOptions & {
  /** The time limit for all attempts together, in ms. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number
  /** Ends the call with the code `aborted`. A write that was already sent may still be applied. */
  readonly signal?: AbortSignal
}

/** The deadlines of all calls of this process. */
const deadlines = new DeadlineList()
const jitters = new WeakMap<ShardglassError, number>()

/** The lifetime of a call, which ends at its deadline or when its signal is aborted. */
export class CallTime implements Timed {
  /** Why the call's time is over; null until then. */
  end: 'timeout' | 'aborted' | null = null
  // `before`, `after`, `isTimed` and `deadlineAt` make this call an item of `deadlines`.
  before: Timed | null = null
  after: Timed | null = null
  isTimed = false
  deadlineAt: number
  /** The time lost to failed attempts, by cause; null until an attempt has failed. */
  retries: RetryReport | null = null
  /** An attempt may have had an effect, or still may. */
  mayHaveRun = false
  readonly startedAt = performance.now()
  private readonly dueAt: number
  readonly signal: AbortSignal | undefined
  private readonly onAbort: (() => void) | null
  private onEnd: (() => void) | null = null

  constructor(timeoutMs: number, signal: AbortSignal | undefined) {
    this.dueAt = this.startedAt + Math.min(timeoutMs, TIMER_MS_MAX)
    this.deadlineAt = this.dueAt
    this.signal = signal
    this.onAbort = signal === undefined ? null : () => this.finish('aborted')
    if (signal && this.onAbort) addAbortListener(signal, this.onAbort)
    if (signal?.aborted === true) this.finish('aborted')
    deadlines.add(this)
  }

  /** The deadline, in ms of `performance.now()`. The subclass `Call` extends it while queued. */
  endsAt(): number {
    return this.dueAt
  }

  leftMs(): number {
    return this.endsAt() - performance.now()
  }

  /** Options for a nested call, which must end when this one does. */
  remaining(): CallOptions {
    const { signal } = this
    return { timeoutMs: this.leftMs(), ...(signal && { signal }) }
  }

  /** Whether enough time is left for an attempt. */
  hasTime(): boolean {
    return this.end === null && this.leftMs() >= ATTEMPT_MS_MIN
  }

  /** The result of `work`, or null if the call's time ends first. `work` is not cancelled. */
  during<T>(work: Promise<T>): Promise<T | null> {
    return new Promise((resolve, reject) => {
      this.onEnd = () => resolve(null)
      if (this.end !== null) resolve(null)
      work.then(resolve, reject)
    })
  }

  onDeadline(): void {
    const endsAt = this.endsAt()
    if (endsAt <= this.deadlineAt) return this.finish('timeout')
    // Rounded, so that calls which are extended together need no sorting among themselves.
    this.deadlineAt = Math.ceil(endsAt)
    deadlines.add(this)
  }

  /** Removes the deadline and the abort listener, so that nothing keeps the process alive. */
  close(): void {
    deadlines.remove(this)
    if (this.signal && this.onAbort) removeAbortListener(this.signal, this.onAbort)
  }

  protected finish(end: 'timeout' | 'aborted'): void {
    this.end ??= end
    this.onEnd?.()
  }
}

/** The outcome of one attempt: success, a failure to retry, or a final failure. */
export type Attempt<T> =
  | { readonly type: 'done'; readonly value: T }
  /** The call should be retried. */
  | {
      readonly type: 'again'
      readonly error: ShardglassError
      /** Skip the backoff, since a better target is known. */
      readonly isImmediate?: boolean
      /** The shortest pause before the retry. */
      readonly waitMs?: number
    }
  | { readonly type: 'failed'; readonly error: ShardglassError }

/**
 * Repeats `attempt` until it succeeds, fails for good, or `time` is over. Throws ShardglassError.
 * `first` is an attempt that was already made, whose outcome counts even after the deadline.
 */
export async function untilDone<T>(
  time: CallTime,
  attempt: () => Promise<Attempt<T>>,
  first: Attempt<T> | Promise<Attempt<T>> | null = null,
): Promise<T> {
  let immediateRetries = 0
  let tries = 0
  let last: ShardglassError | null = null
  try {
    for (let started = first; started !== null || time.hasTime(); started = null) {
      const step = await (started ?? attempt())
      if (step.type === 'done') return step.value
      if (step.error.outcome === 'unknown') time.mayHaveRun = true
      // An aborted attempt says nothing about the cluster, so report why the earlier ones failed.
      if (step.error.code === 'aborted' && time.end === 'aborted' && last !== null) break
      if (step.type === 'failed') throw time.mayHaveRun ? step.error.asUnknown() : step.error
      last = moreInformative(last, step.error, time)
      time.retries ??= new RetryReport(time.startedAt)
      time.retries.add(step.error)
      if (step.isImmediate === true && immediateRetries < IMMEDIATE_RETRIES_MAX) {
        immediateRetries += 1
        continue
      }
      immediateRetries = 0
      const waitMs = Math.max(
        step.waitMs ?? 0,
        backoffMs(tries, BACKOFF_MS_MAX, jitterOf(step.error)),
      )
      tries += 1
      // The pause need not keep the process alive: the call's deadline timer does that.
      await time.during(sleep(waitMs, undefined, { ref: false }))
    }
    throw ended(time.end === 'aborted', time.mayHaveRun, last)
  } finally {
    time.close()
  }
}

/**
 * Picks the error to report. A TLS error explains more than a later attempt without a response, and
 * a failed connection more than an attempt that the deadline cut short.
 */
export function moreInformative(
  earlier: ShardglassError | null,
  later: ShardglassError,
  time: CallTime,
): ShardglassError {
  if (earlier === null || later.status !== null) return later
  const isCutShort = later.code === 'timeout' && !time.hasTime()
  return earlier.code === 'tls' || (earlier.code === 'unreachable' && isCutShort) ? earlier : later
}

/** Exponential backoff, with jitter so that clients that failed together do not retry together. */
export function backoffMs(tries: number, msMax = BACKOFF_MS_MAX, jitter = Math.random()): number {
  const ceiling = Math.min(msMax, BACKOFF_MS_MIN * 2 ** Math.min(tries, 10))
  return ceiling / 2 + (jitter * ceiling) / 2
}

/** The calls of a batch share their error, and so their pause: they are cheapest retried together. */
function jitterOf(error: ShardglassError): number {
  const jitter = jitters.get(error) ?? Math.random()
  jitters.set(error, jitter)
  return jitter
}

/** The error of a read that is aborted between its requests. */
export function abortedRead(): ShardglassError {
  return ended(true, false, null)
}

function ended(isAborted: boolean, mayHaveRun: boolean, last: ShardglassError | null) {
  const outcome = mayHaveRun ? 'unknown' : 'not_applied'
  // A lookup of the configuration has attempts of its own.
  const attempt =
    last?.code === 'timeout' && last.cause instanceof ShardglassError ? last.cause : last
  const unsent = isAborted ? '' : ` before an attempt, which needs over ${ATTEMPT_MS_MIN} ms`
  const why = attempt === null ? unsent : `; the last attempt: ${attempt.message}`
  const detail = (isAborted ? 'aborted by the caller' : 'deadline exceeded') + why
  const code = isAborted ? 'aborted' : 'timeout'
  return new ShardglassError({ code, detail, outcome, status: last?.status ?? null, cause: last })
}
