// Limits the retries with which one client adds to an overload. Successful calls earn prompt
// retries. A call that finds none left waits as long as it has already lasted, so it still succeeds
// if the overload ends well before its deadline.

import type { ShardglassError } from './problem.ts'
import type { Attempt, CallTime } from './retry.ts'

/** The retries that a client can save up: one full batch. */
const RETRIES_MAX = 1_000
const SUCCESSES_PER_RETRY = 10

export class RetryBudget {
  /** Counted in successes. */
  private balance = RETRIES_MAX * SUCCESSES_PER_RETRY
  /** Spreads out clients, not calls: the writes of a batch are cheapest when retried together. */
  private readonly jitter = 1 + Math.random() / 2

  onSuccess(): void {
    if (this.balance < RETRIES_MAX * SUCCESSES_PER_RETRY) this.balance += 1
  }

  /** Retries a refused call after a pause, or fails it now if the pause would use up its time. */
  afterRefusal(
    error: ShardglassError,
    retryAfterMs: number,
    time: Pick<CallTime, 'startedAt' | 'leftMs'>,
  ): Attempt<never> {
    const isPrompt = this.balance >= SUCCESSES_PER_RETRY
    const ageSeconds = Math.max(1, Math.floor((performance.now() - time.startedAt) / 1_000))
    const waitMs = Math.ceil(
      this.jitter * Math.max(retryAfterMs, isPrompt ? 0 : 1_000 * ageSeconds),
    )
    // An attempt with almost no time left would only turn `not_applied` into `unknown`.
    if (waitMs + retryAfterMs / 2 >= time.leftMs()) return { type: 'failed', error }
    if (isPrompt) this.balance -= SUCCESSES_PER_RETRY
    return { type: 'again', error, waitMs }
  }
}
