// One call, many attempts. Its time bounds them all; once an attempt may have had an effect, no later
// refusal can promise that there was none, so the final failure says `unknown`.

import { setTimeout as sleep } from 'node:timers/promises'
import { addAbortListener, removeAbortListener } from './abort-listeners.ts'
import { DeadlineList, TIMER_MS_MAX, type Timed } from './deadline-list.ts'
import { ShardglassError } from './problem.ts'
import { RetryReport } from './retry-report.ts'

const BACKOFF_MS_MIN = 10
/** An election is over within a second: whoever paused much longer would wait long after it. */
const BACKOFF_MS_MAX = 150
/** Less than this is no attempt: it would only turn "certainly not" into "unknown". */
const ATTEMPT_MS_MIN = 3
/** A limit on free retries in a row: two nodes may name each other. */
const FREE_MAX = 3

export type CallOptions = {
  /** All attempts together; default REQUEST_TIMEOUT_MS. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** Of all calls of this process. */
const deadlines = new DeadlineList()

/** What a call may take, over all that it waits for: until its deadline, or until it is aborted. */
export class CallTime implements Timed {
  /** Why it is over; null while it is not. */
  end: 'timeout' | 'aborted' | null = null
  before: Timed | null = null
  after: Timed | null = null
  isTimed = false
  deadlineAt: number
  /** Null until an attempt has failed. */
  retries: RetryReport | null = null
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

  /** ms of `performance.now()`. Some calls are given more time meanwhile. */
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

  /** Enough for an attempt. */
  hasTime(): boolean {
    return this.end === null && this.leftMs() >= ATTEMPT_MS_MIN
  }

  /** What comes of `work`, which goes on for others; null when this time is over before. */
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
    this.deadlineAt = endsAt
    deadlines.add(this)
  }

  /** Nothing is left behind that would keep the process or the signal busy. */
  close(): void {
    deadlines.remove(this)
    if (this.signal && this.onAbort) removeAbortListener(this.signal, this.onAbort)
  }

  protected finish(end: 'timeout' | 'aborted'): void {
    this.end ??= end
    this.onEnd?.()
  }
}

export type Attempt<T> =
  | { readonly type: 'done'; readonly value: T }
  /** Worth another try. `isFree`: it learned where to go, and need not wait before going there. */
  | {
      readonly type: 'again'
      readonly error: ShardglassError
      readonly isFree?: boolean
      readonly waitMs?: number
    }
  | { readonly type: 'failed'; readonly error: ShardglassError }

/**
 * Repeats `attempt` until it is done, fails for good, or `time` is over. Throws ShardglassError. `first`: one that was
 * made already, which counts however late it is.
 */
export async function untilDone<T>(
  time: CallTime,
  attempt: () => Promise<Attempt<T>>,
  first: Attempt<T> | Promise<Attempt<T>> | null = null,
): Promise<T> {
  let mayHaveRun = false
  let free = 0
  let tries = 0
  let last: ShardglassError | null = null
  try {
    for (let made = first; made !== null || time.hasTime(); made = null) {
      const step = await (made ?? attempt())
      if (step.type === 'done') return step.value
      if (step.error.outcome === 'unknown') mayHaveRun = true
      if (step.type === 'failed') throw mayHaveRun ? step.error.asUnknown() : step.error
      last = moreTelling(last, step.error, time)
      time.retries ??= new RetryReport(time.startedAt)
      time.retries.add(step.error)
      if (step.isFree === true && free < FREE_MAX) {
        free += 1
        continue
      }
      free = 0
      const waitMs = Math.max(step.waitMs ?? 0, backoffMs(tries))
      tries += 1
      // The call's own timer keeps the process alive, for as long as there is a call.
      await time.during(sleep(waitMs, undefined, { ref: false }))
    }
    throw ended(time.end === 'aborted', mayHaveRun, last)
  } finally {
    time.close()
  }
}

/**
 * A TLS mistake says more than a later attempt that got no response, and a failed connection more than an attempt
 * that the deadline has cut short.
 */
export function moreTelling(
  earlier: ShardglassError | null,
  later: ShardglassError,
  time: CallTime,
): ShardglassError {
  if (earlier === null || later.status !== null) return later
  const isCutShort = later.code === 'timeout' && !time.hasTime()
  return earlier.code === 'tls' || (earlier.code === 'unreachable' && isCutShort) ? earlier : later
}

/** Doubling, with jitter: those who failed together do not come back together. */
export function backoffMs(tries: number, msMax = BACKOFF_MS_MAX): number {
  const ceiling = Math.min(msMax, BACKOFF_MS_MIN * 2 ** Math.min(tries, 10))
  return ceiling / 2 + (Math.random() * ceiling) / 2
}

/** The error of a read that is aborted between its requests. */
export function abortedRead(): ShardglassError {
  return ended(true, false, null)
}

function ended(isAborted: boolean, mayHaveRun: boolean, last: ShardglassError | null) {
  const outcome = mayHaveRun ? 'unknown' : 'not_applied'
  const why = last === null ? '' : `; the last attempt: ${last.message}`
  const detail = (isAborted ? 'aborted by the caller' : 'deadline exceeded') + why
  const code = isAborted ? 'aborted' : 'timeout'
  return new ShardglassError({ code, detail, outcome, status: last?.status ?? null, cause: last })
}
