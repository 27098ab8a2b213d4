// The client side of transactions. `commitAtomic` sends checks and writes to the coordinator as one
// request. `transact` adds optimistic concurrency: it buffers the callback's writes, commits them
// if no key that was read has changed, and otherwise runs the callback again.

import { setTimeout as sleep } from 'node:timers/promises'
import type { ByteString } from '../../base/bytes.ts'
import { RETRY_AFTER_MS_MAX } from '../../base/limits.ts'
import { ArgumentError, CALL_OPTIONS, checkOptions, isBoolean } from '../arguments.ts'
import { type Numbering, type Numbers, sessionHeaders } from '../calls/numbering.ts'
import { keyBytes } from '../calls/operation.ts'
import { type Attempt, type CallOptions, CallTime, untilDone } from '../calls/retry.ts'
import { timeHeaders } from '../calls/time-headers.ts'
import type { Clerk } from '../clerk.ts'
import { type Connections, type Exchange, failure } from '../connection/connections.ts'
import {
  errorOf,
  isAboutAddress,
  isJsonObject,
  noGroup,
  notUnderstood,
  readProblem,
  ShardglassError,
} from '../problem.ts'
import type { Router, Target } from '../routing/router.ts'
import { givenTrace } from '../trace/context.ts'
import { CommitTurns } from './commit-turns.ts'
import { type Commit, Committer, type Rejected } from './committer.ts'
import { type Conflict, conflictPauseMs } from './conflict-backoff.ts'
import { type AtomicOperation, checkOf, jsonOf, type OperationResult, resultsIn } from './form.ts'
import { type Prefetched, ReadSet } from './read-set.ts'
import { type Check, Transaction } from './transaction.ts'

export type { AtomicOperation, Check, OperationResult, Transaction }

export type AtomicOptions = CallOptions & {
  /**
   * Return the result of each operation. The call then waits until every group has applied its
   * writes. A get implies this option.
   */
  readonly results?: boolean
}

/**
 * The outcome of an atomic change. If `isDone` is true, all writes were committed. If it is false,
 * nothing was written: a check failed on `key`, which is at `version`.
 */
export type AtomicResult =
  | { readonly isDone: true; readonly results?: readonly OperationResult[] }
  | { readonly isDone: false; readonly key: string; readonly version: number }

/** The parts and settings of a Clerk that an atomic change uses. */
export type AtomicSources = {
  readonly connections: Connections
  readonly numbering: Numbering
  readonly router: Router
  readonly headers: Readonly<Record<string, string>>
  readonly timeoutMs: number
}

/** With less time left, another attempt would only turn a definite failure into `unknown`. */
const RETRY_MS_MIN = 10
const RETRIED = new Set([408, 421, 429, 500, 502, 503, 504])
const ATOMIC_OPTIONS = new Map([...CALL_OPTIONS, ['results', isBoolean]])

/**
 * Implements `Clerk.atomic`: sends the change, and retries until it has an outcome or times out.
 */
export async function commitAtomic(
  checks: readonly Check[],
  operations: readonly AtomicOperation[],
  options: AtomicOptions,
  sources: AtomicSources,
): Promise<AtomicResult> {
  checkOptions(options, ATOMIC_OPTIONS)
  if (![checks, operations].every(Array.isArray)) {
    throw new ArgumentError('checks and operations must be arrays')
  }
  const { results = false } = options
  const payload = {
    checks: checks.map(checkOf),
    ops: operations.map(jsonOf),
    ...(results && { results }),
  }
  if (checks.length + operations.length === 0)
    return { isDone: true, ...(results && { results: [] }) }
  const { timeoutMs = sources.timeoutMs, signal } = options
  const change = new Change(sources, payload, signal)
  try {
    const time = new CallTime(timeoutMs, signal)
    return await untilDone(time, () => change.attempt(time))
  } finally {
    change.close()
  }
}

type AtomicRequest = {
  readonly checks: readonly Check[]
  readonly ops: readonly { readonly key: string; readonly op?: unknown }[]
  readonly results?: boolean
}

/** One atomic change across its attempts, which share a request number. */
class Change {
  private readonly sources: AtomicSources
  private readonly body: string
  private readonly keys: readonly ByteString[]
  private readonly signal: AbortSignal | undefined
  private readonly wantsResults: boolean
  /** False for gets and checks without writes, whose failure never leaves an outcome open. */
  private readonly mayWrite: boolean
  private numbers: Numbers

  constructor(sources: AtomicSources, payload: AtomicRequest, signal: AbortSignal | undefined) {
    this.sources = sources
    this.body = JSON.stringify(payload)
    this.keys = [...payload.checks, ...payload.ops].map(({ key }) => keyBytes(key))
    this.signal = signal
    const gets = payload.ops.filter(({ op }) => op === 'get').length
    this.mayWrite = gets < payload.ops.length
    this.wantsResults = payload.results === true || gets > 0
    this.numbers = sources.numbering.take(1)
  }

  close(): void {
    this.sources.numbering.release(this.numbers)
  }

  async attempt(time: CallTime): Promise<Attempt<AtomicResult>> {
    const { sources, body, numbers, signal } = this
    const { connections, router } = sources
    await router.ready(remaining(time))
    const key = router.coordinatorKey(this.keys)
    const target = router.target(key)
    if (target === null) {
      await time.during(router.refresh())
      return { type: 'again', error: noGroup('no group serves these keys') }
    }
    if (!time.hasTime()) return { type: 'failed', error: notSent(time) }
    const timeoutMs = Math.max(1, time.leftMs())
    const headers = {
      ...sources.headers,
      ...sessionHeaders(numbers, numbers.first),
      'content-type': 'application/json',
      ...router.headersFor(target.base),
      ...time.retries?.headers(),
      ...timeHeaders(timeoutMs),
    }
    const request = { method: 'POST', path: '/v1/atomic', headers, body } as const
    const copy = (): Exchange | null => {
      if (!router.retryBudget.take()) return null
      time.mayHaveRun ||= this.mayWrite
      return request
    }
    const others = router.hasOthers ? () => router.othersFor(target.base, key) : null
    const copyTo = () => router.endpointAfter(target.base)
    const limits = { timeoutMs, evidence: { others, copy, copyTo }, signal }
    const answer = await connections.exchange(target.base, request, limits)
    if (answer.type === 'answer') return this.interpret(target, answer.status, answer.body, time)
    const error = failure(answer, this.mayWrite, target.base)
    if (answer.reason === 'aborted') return { type: 'failed', error }
    router.suspect(target)
    void router.refresh()
    return { type: 'again', error }
  }

  private committed(target: Target, body: Buffer): Attempt<AtomicResult> {
    if (!this.wantsResults && isJsonObject(body)) return { type: 'done', value: { isDone: true } }
    const results = resultsIn(body)
    if (results !== null) return { type: 'done', value: { isDone: true, results } }
    this.sources.router.onRefused(target)
    return { type: 'failed', error: notUnderstood(target.base, 200, this.mayWrite) }
  }

  private async interpret(
    target: Target,
    status: number,
    body: Buffer,
    time: CallTime,
  ): Promise<Attempt<AtomicResult>> {
    if (status < 500) this.sources.router.retryBudget.onSuccess()
    if (status === 200) return this.committed(target, body)
    const { numbering, router } = this.sources
    const problem = readProblem(status, body)
    const { code, key, version } = problem
    if (status === 412 && key !== null && version !== null) {
      return { type: 'done', value: { isDone: false, key, version } }
    }
    const error = errorOf(
      this.mayWrite ? problem : { ...problem, outcome: null },
      status,
      this.mayWrite,
    )
    if (isAboutAddress(status, problem)) router.onRefused(target)
    if (!RETRIED.has(status)) return { type: 'failed', error }
    if (status === 429) return { type: 'again', error, waitMs: RETRY_AFTER_MS_MAX }
    if (problem.retryAfterMs !== undefined)
      return router.retryBudget.afterRefusal(error, problem.retryAfterMs, time)
    if (code === 'given-up') {
      // The coordinator aborted the transaction for good, so a retry needs a new request number.
      numbering.release(this.numbers)
      this.numbers = numbering.take(1)
      return { type: 'again', error, isImmediate: true }
    }
    const hint = router.learn(target, problem)
    if (hint === 'config') await time.during(router.refresh())
    return { type: 'again', error, isImmediate: hint !== 'wait' }
  }
}

function remaining(time: CallTime): CallOptions {
  const { signal } = time
  return { timeoutMs: time.leftMs(), ...(signal && { signal }) }
}

function notSent({ end }: CallTime): ShardglassError {
  const detail = end === 'aborted' ? 'aborted by the caller' : 'no commit before the deadline'
  return new ShardglassError({ code: end ?? 'timeout', detail, outcome: 'not_applied' })
}

/**
 * Implements `Clerk.transact`: runs `work` until its commit meets no conflict. The options
 * `timeoutMs` and `signal` also cover the time spent in `work`. Without a `timeoutMs`, `work` may
 * take any time, and `defaultMs` bounds each request and how long conflicts are retried.
 */
export async function transact<T>(
  clerk: Pick<Clerk, 'get' | 'atomic'>,
  work: (transaction: Transaction) => Promise<T>,
  options: CallOptions,
  defaultMs: number,
  turns: CommitTurns = new CommitTurns(),
): Promise<T> {
  checkOptions(options, CALL_OPTIONS)
  const { timeoutMs, signal } = options
  const time = new CallTime(timeoutMs ?? Number.POSITIVE_INFINITY, signal)
  const retryUntil = performance.now() + (timeoutMs ?? defaultMs)
  const timeLeft = () =>
    timeoutMs === undefined ? options : { ...givenTrace(options), ...remaining(time) }
  let commitSentAt = performance.now()
  const send = (checks: readonly Check[], operations: readonly AtomicOperation[]) => {
    if (!time.hasTime()) throw notSent(time)
    commitSentAt = performance.now()
    return clerk.atomic(checks, operations, timeLeft())
  }
  const committer = new Committer({ turns, send, time, retryUntil })
  const reads = new Set<Promise<unknown>>()
  const get = (key: string) => {
    const read = clerk.get(key, timeLeft())
    reads.add(read)
    return read.finally(() => reads.delete(read))
  }
  const readSet = new ReadSet(async keys => {
    const result = await send(
      [],
      keys.map(key => ({ op: 'get', key })),
    )
    return (result.isDone && result.results) || []
  })
  const workInTime = async (transaction: Transaction): Promise<T> => {
    const done = await time.during(Promise.all([work(transaction)]))
    if (done !== null) return done[0]
    // The call has timed out or was aborted. Prefer the error of a pending read, which ends at the
    // same moment and names the cause.
    await Promise.all(reads)
    throw notSent(time)
  }
  try {
    for (let tries = 0; time.hasTime();) {
      const prefetched = await readSet.prefetch()
      const transaction = new Transaction({
        get: async key => (prefetched.has(key) ? (prefetched.get(key) ?? null) : get(key)),
      })
      const result = await attemptOnce(
        transaction,
        workInTime,
        unlessPrefetched(committer.commit, prefetched),
      )
      if (result.isDone) return result.value
      readSet.onConflict(transaction)
      if (committer.hasTurn) continue
      committer.endTurn()
      const now = performance.now()
      const conflict = { tries, commitMs: now - commitSentAt, leftMs: retryUntil - now }
      await backOff(result.key, conflict, time)
      tries += 1
    }
    throw notSent(time)
  } finally {
    committer.endTurn()
    time.close()
  }
}

/** Pauses after a conflict on `key`, until an abort at most. Throws if no time would be left. */
async function backOff(key: string, conflict: Conflict, time: CallTime): Promise<void> {
  const pauseMs = conflictPauseMs(conflict, Math.random())
  if (pauseMs + RETRY_MS_MIN >= conflict.leftMs) {
    const detail = `every attempt conflicted on ${JSON.stringify(key)}`
    throw new ShardglassError({ code: 'timeout', detail, outcome: 'not_applied' })
  }
  await time.during(sleep(pauseMs))
}

/** Skips the commit of a run that wrote nothing, and read all its keys at one instant. */
function unlessPrefetched(commit: Commit, prefetched: Prefetched): Commit {
  return async (checks, operations) => {
    const isConsistent = operations.length === 0 && checks.every(({ key }) => prefetched.has(key))
    return isConsistent ? { isDone: true } : commit(checks, operations)
  }
}

/** Runs `work` once and commits its writes. On a conflict, returns the check that failed. */
async function attemptOnce<T>(
  transaction: Transaction,
  work: (transaction: Transaction) => Promise<T>,
  commit: Commit,
): Promise<{ readonly isDone: true; readonly value: T } | Rejected> {
  let value: T
  try {
    value = await work(transaction)
    const unmet = await transaction.close()
    if (unmet !== null) throw unmet
  } catch (error) {
    // Keys read one after another may show a state that never existed. An error from `work` counts
    // only if its reads were consistent.
    const { checks } = transaction
    const isRequestFailure = error instanceof ShardglassError && error.code !== 'condition-failed'
    if (checks.length < 2 || isRequestFailure) throw error
    const result = await commit(checks, []).catch(failed => {
      throw unvalidated(failed, error)
    })
    if (result.isDone) throw error
    return result
  }
  const { checks, operations } = transaction
  // Nothing to commit: there are no writes, and a single read is consistent by itself.
  if (checks.length <= 1 && operations.length === 0) return { isDone: true, value }
  const result = await commit(checks, operations)
  return result.isDone ? { isDone: true, value } : result
}

/**
 * The error to report if the callback threw and the validation of its reads then failed. The
 * callback's error may stem from inconsistent reads, so it appears only as `cause`.
 */
function unvalidated(failed: unknown, thrown: unknown): unknown {
  if (!(failed instanceof ShardglassError)) return failed
  const { code, status } = failed
  const detail = `the callback threw, and its reads could not be validated: ${failed.detail}`
  return new ShardglassError({ code, status, detail, outcome: 'not_applied', cause: thrown })
}
