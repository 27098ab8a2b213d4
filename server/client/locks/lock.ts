// A lock is a key with a TTL: the client that creates the key holds the lock and keeps renewing it.
// That alone gives mutual exclusion, even against clients that ignore the queue (waiter.ts),
// which only decides who tries next. This file has the caller's side: options, deadline and
// outcome.

import { randomUUID } from 'node:crypto'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import { CALL_OPTIONS, checkArgument, checkOptions, isText } from '../arguments.ts'
import { isTtl } from '../calls/build-operation.ts'
import { TIMER_MS_MAX } from '../calls/deadline-list.ts'
import { keyBytes } from '../calls/operation.ts'
import type { CallOptions } from '../calls/retry.ts'
import { ShardglassError } from '../problem.ts'
import { givenTrace } from '../trace/context.ts'
import type { HeldLock } from './lease.ts'
import type { LockStore } from './store.ts'
import { LockWaiter } from './waiter.ts'

/**
 * The options of `Clerk.lock`. `timeoutMs` is how long to wait for the lock, and 0 tries once. By
 * default the call waits without limit, even during an outage.
 */
export type LockOptions = CallOptions & {
  /** The lock is free again this long after its holder's last renewal; default 10 s. */
  readonly ttlMs?: number
  /** The value of the lock's key, to tell others who holds it. Default: a random UUID. */
  readonly value?: string
}

/** A held lock. It is renewed in the background until it is released or lost. */
export type Lock = {
  /** The fencing token: higher than that of every earlier holder. */
  readonly version: number
  /** Aborted when the lock is released or may have been lost. */
  readonly signal: AbortSignal
  /**
   * Whether the lock is still held. Reads the clock, so it is correct even directly after the event
   * loop was blocked.
   */
  readonly isHeld: boolean
  /** How long the lock lasts if no further renewal succeeds; 0 once it is released or lost. */
  readonly remainingMs: number
  /** Stops the renewals and deletes the lock's key. Safe to call more than once. */
  release(): Promise<void>
  /** Releases the lock at the end of the block of an `await using` declaration. */
  [Symbol.asyncDispose](): Promise<void>
}

/** The `timeout` of a call that was waiting for other clients, as opposed to the cluster. */
export class LockHeldError extends ShardglassError {}

const OPTIONS = new Map([...CALL_OPTIONS, ['ttlMs', isTtl], ['value', isText]])
export const LOCK_TTL_MS = 10_000
export const NOT_A_LOCK =
  'its key has no TTL, so it is not a lock and never expires. A put of that key does this: ' +
  'delete the key, and keep data under another name'
/**
 * After its deadline or an abort, a call has this long to finish its request and delete what it
 * wrote.
 */
const GRACE_MS = 1_000
/**
 * If GRACE_MS is not enough, the call fails with the outcome `unknown`, and the cleanup continues
 * in the background for this long.
 */
const CLEANUP_MS = 10_000

/** Clerk → lock name → a promise that settles when the latest caller has the lock or is queued. */
const arrivals = new WeakMap<object, Map<string, Promise<unknown>>>()

export async function takeLock(
  store: LockStore,
  name: string,
  options: LockOptions,
): Promise<HeldLock> {
  checkArgument('name', name, isText)
  checkOptions(options, OPTIONS)
  keyBytes(name)
  const { ttlMs = LOCK_TTL_MS, value = randomUUID(), signal } = options
  const deadline = new LockDeadline(options, store.graceMs ?? GRACE_MS)
  const trace = givenTrace(options)
  const waiter = new LockWaiter(store, { name, value, ttlMs, trace, ...deadline.signals })
  const mayQueue = !deadline.signals.waiting.aborted
  const arrival = mayQueue ? inCallOrder(store.clerk, name, () => waiter.arrive()) : waiter.arrive()
  try {
    const lock = await Promise.race([arrival.then(held => held ?? waiter.wait()), deadline.over])
    if (lock !== null) return lock
    const failure = notAcquired(waiter, signal?.aborted === true)
    if (!(failure instanceof LockHeldError)) throw failure
    const explained = explainHeld(failure, store, name, {
      ...trace,
      signal: deadline.signals.wanted,
    })
    throw (await Promise.race([explained, deadline.over])) ?? failure
  } catch (error) {
    throw error instanceof ShardglassError && waiter.written.size > 0 ? error.asUnknown() : error
  } finally {
    deadline.close()
  }
}

/**
 * Runs `arrive` after that of the Clerk's previous caller for the same lock. Concurrent requests
 * could overtake each other, and callers would then be queued out of order.
 */
function inCallOrder<T>(clerk: object, name: string, arrive: () => Promise<T>): Promise<T> {
  const latest = arrivals.get(clerk) ?? new Map<string, Promise<unknown>>()
  const arrival = latest.get(name)?.then(arrive, arrive) ?? arrive()
  arrivals.set(clerk, latest.set(name, arrival))
  return arrival.finally(() => {
    if (latest.get(name) === arrival) latest.delete(name)
  })
}

function notAcquired(waiter: LockWaiter, isAborted: boolean): ShardglassError {
  const { isContended, isTtlTooShort, lastError } = waiter
  const outcome = 'not_applied'
  if (isAborted)
    return new ShardglassError({ code: 'aborted', detail: 'aborted by the caller', outcome })
  const delay = isTtlTooShort
    ? 'its TTL is too short for the time that a write takes'
    : 'the cluster did not respond in time'
  const reason = isContended ? 'another client holds the lock or is ahead in its queue' : delay
  const detail = `the lock was not acquired: ${lastError?.detail ?? reason}`
  const Failure = isContended && lastError === null ? LockHeldError : ShardglassError
  return new Failure({ code: 'timeout', detail, outcome, cause: lastError ?? undefined })
}

/** Names the cause if waiting longer would not have helped. Never rejects. */
async function explainHeld(
  failure: LockHeldError,
  { clerk }: LockStore,
  name: string,
  options: CallOptions,
): Promise<LockHeldError> {
  const holder = await clerk.get(name, options).catch(() => null)
  if (holder === null || typeof holder.ttlMs === 'number') return failure
  const detail = `the lock was not acquired: ${NOT_A_LOCK}`
  return new LockHeldError({ code: failure.code, detail, outcome: failure.outcome })
}

/**
 * Ends a lock call in three stages: it stops waiting for other clients, then stops trying to take
 * the lock, and finally abandons its pending writes. Each stage aborts one signal.
 */
class LockDeadline {
  private readonly waiting = new AbortController()
  private readonly wanted = new AbortController()
  private readonly writing = new AbortController()
  private readonly signal: AbortSignal | undefined
  private readonly graceMs: number
  private timer: NodeJS.Timeout | undefined
  readonly signals = {
    waiting: this.waiting.signal,
    wanted: this.wanted.signal,
    writing: this.writing.signal,
  }
  /** Resolves when the grace period is over. */
  readonly over: Promise<null>

  constructor({ timeoutMs = Number.POSITIVE_INFINITY, signal }: CallOptions, graceMs: number) {
    this.graceMs = graceMs
    this.signal = signal
    this.over = new Promise(resolve => {
      this.waiting.signal.addEventListener('abort', () => this.startGrace(() => resolve(null)))
    })
    signal?.addEventListener('abort', this.onAbort)
    if (signal?.aborted === true) this.onAbort()
    else if (timeoutMs <= 0) this.waiting.abort()
    else if (timeoutMs <= TIMER_MS_MAX)
      this.timer = setTimeout(() => this.waiting.abort(), timeoutMs)
  }

  close(): void {
    clearTimeout(this.timer)
    this.signal?.removeEventListener('abort', this.onAbort)
  }

  private startGrace(onOver: () => void): void {
    clearTimeout(this.timer)
    this.timer = setTimeout(() => {
      this.wanted.abort()
      setTimeout(() => this.writing.abort(), CLEANUP_MS).unref()
      // Defer the end of the call, so that an aborted read can first record why it was failing.
      setImmediate(onOver)
    }, this.graceMs)
  }

  private readonly onAbort = (): void => {
    this.wanted.abort()
    this.waiting.abort()
  }
}
