// Limits the retries with which one client adds to an overload. Successful calls earn prompt
// retries. A call that finds none left waits longer instead of failing, so it still succeeds
// if the overload ends well before its deadline.

import { RETRY_AFTER_MS_MAX } from '../../base/limits.ts'
import { ShardglassError } from '../problem.ts'
import type { Lane } from './lanes.ts'
import type { Attempt, CallTime } from './retry.ts'

/** The retries that a client can save up: one full batch. */
const RETRIES_MAX = 1_000
const SUCCESSES_PER_RETRY = 10

/** Refusal → its final error. The calls of a batch share both, as stack traces are expensive. */
const finalErrors = new WeakMap<ShardglassError, ShardglassError>()

/**
 * The error of a call that overload keeps from meeting its deadline. Programs expect every failure
 * that the Clerk retries to end as `timeout`, so the refusal is only its cause.
 */
export function outOfTime(cause: ShardglassError): ShardglassError {
  const known = finalErrors.get(cause)
  if (known !== undefined) return known
  const { outcome, status, message } = cause
  const detail = `the deadline cannot be met: ${message}`
  const error = new ShardglassError({ code: 'timeout', detail, outcome, status, cause })
  finalErrors.set(cause, error)
  return error
}

export class RetryBudget {
  /** Counted in successes. */
  private balance = RETRIES_MAX * SUCCESSES_PER_RETRY
  /** Spreads out clients, not calls: the writes of a batch are cheapest when retried together. */
  private readonly jitter = 1 + Math.random() / 2

  onSuccess(): void {
    if (this.balance < RETRIES_MAX * SUCCESSES_PER_RETRY) this.balance += 1
  }

  /** Pays for one retry, if there is a budget left. */
  take(): boolean {
    if (this.balance < SUCCESSES_PER_RETRY) return false
    this.balance -= SUCCESSES_PER_RETRY
    return true
  }

  /**
   * Retries a refused call after a pause, or fails it now if the pause would use up its time. A
   * lock does not pay for the retries of bulk work.
   */
  afterRefusal(
    error: ShardglassError,
    retryAfterMs: number,
    time: Pick<CallTime, 'leftMs'> & { readonly lane?: Lane },
  ): Attempt<never> {
    const isPrompt = this.balance >= SUCCESSES_PER_RETRY
    const unpaidMs = time.lane === 'lock' ? 0 : RETRY_AFTER_MS_MAX
    const waitMs = Math.ceil(this.jitter * Math.max(retryAfterMs, isPrompt ? 0 : unpaidMs))
    // An attempt with almost no time left would only turn `not_applied` into `unknown`.
    if (waitMs + retryAfterMs / 2 >= time.leftMs())
      return { type: 'failed', error: outOfTime(error) }
    this.take()
    return { type: 'again', error, waitMs }
  }
}
