// Changes of several keys at once. `transact` reads, keeps what is written to itself, and asks for all of it if nothing
// that was read has changed: otherwise it begins anew.

import { setTimeout as sleep } from 'node:timers/promises'
import type { ByteString } from '../base/bytes.ts'
import { ArgumentError, CALL_OPTIONS, checkOptions, isBoolean } from './arguments.ts'
import {
  type AtomicOperation,
  checkOf,
  jsonOf,
  type OperationResult,
  resultsIn,
} from './atomic-form.ts'
import type { Clerk } from './clerk.ts'
import { type Connections, failure } from './connections.ts'
import { type Numbering, type Numbers, sessionHeaders } from './numbering.ts'
import { keyBytes } from './operation.ts'
import { errorOf, noGroup, notUnderstood, readProblem, ShardglassError } from './problem.ts'
import { type Attempt, backoffMs, type CallOptions, CallTime, untilDone } from './retry.ts'
import type { Router, Target } from './router.ts'
import { type Check, Transaction } from './transaction.ts'

export type { AtomicOperation, Check, OperationResult, Transaction }

export type AtomicOptions = CallOptions & {
  /** Return the result of each operation. The call then waits until every group has applied its writes. */
  readonly results?: boolean
}

/** `isDone` false: nothing happened, since `key` has that version. */
export type AtomicResult =
  | { readonly isDone: true; readonly results?: readonly OperationResult[] }
  | { readonly isDone: false; readonly key: string; readonly version: number }

export type AtomicSources = {
  readonly connections: Connections
  readonly numbering: Numbering
  readonly router: Router
  readonly headers: Readonly<Record<string, string>>
  readonly timeoutMs: number
}

/** What a node has not answered by then, another may. */
const ATTEMPT_MS_MAX = 3_000
/** Others have changed something: there is nothing to wait for. */
const BACKOFF_MS_MAX = 20
const RETRIED = new Set([408, 421, 429, 500, 502, 503, 504])
const ATOMIC_OPTIONS = new Map([...CALL_OPTIONS, ['results', isBoolean]])

export async function changeAll(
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
  const asked = {
    checks: checks.map(checkOf),
    ops: operations.map(jsonOf),
    ...(results && { results }),
  }
  if (checks.length + operations.length === 0)
    return { isDone: true, ...(results && { results: [] }) }
  const { timeoutMs = sources.timeoutMs, signal } = options
  const change = new Change(sources, asked, signal)
  try {
    const time = new CallTime(timeoutMs, signal)
    return await untilDone(time, () => change.attempt(time))
  } finally {
    change.close()
  }
}

type Asked = {
  readonly checks: readonly Check[]
  readonly ops: readonly { readonly key: string }[]
  readonly results?: boolean
}

/** One change over all its attempts, which have one number. */
class Change {
  private readonly sources: AtomicSources
  private readonly body: string
  private readonly keys: readonly ByteString[]
  private readonly signal: AbortSignal | undefined
  private readonly wantsResults: boolean
  private numbers: Numbers

  constructor(sources: AtomicSources, asked: Asked, signal: AbortSignal | undefined) {
    this.sources = sources
    this.body = JSON.stringify(asked)
    this.keys = [...asked.checks, ...asked.ops].map(({ key }) => keyBytes(key))
    this.signal = signal
    this.wantsResults = asked.results === true
    this.numbers = sources.numbering.take(1)
  }

  close(): void {
    this.sources.numbering.release(this.numbers)
  }

  async attempt(time: CallTime): Promise<Attempt<AtomicResult>> {
    const { sources, body, numbers, signal } = this
    const { connections, router } = sources
    await router.latest(remaining(time))
    const target = router.home(this.keys)
    if (target === null) {
      await time.during(router.refresh())
      return { type: 'again', error: noGroup('no group serves these keys') }
    }
    if (!time.hasTime()) return { type: 'failed', error: notSent(time) }
    const timeoutMs = Math.min(ATTEMPT_MS_MAX, Math.max(1, time.leftMs()))
    const headers = {
      ...sources.headers,
      ...sessionHeaders(numbers, numbers.first),
      'content-type': 'application/json',
      ...router.headersFor(target.base),
      ...time.retries?.headers(),
      'shardglass-timeout-ms': String(Math.ceil(timeoutMs)),
    }
    const request = { method: 'POST', path: '/v1/atomic', headers, body } as const
    const answer = await connections.exchange(target.base, request, { timeoutMs, signal })
    if (answer.type === 'answer') return this.judge(target, answer.status, answer.body, time)
    const error = failure(answer, true, target.base)
    if (answer.reason === 'aborted') return { type: 'failed', error }
    router.suspect(target)
    void router.refresh()
    return { type: 'again', error }
  }

  private committed({ base }: Target, body: Buffer): Attempt<AtomicResult> {
    if (!this.wantsResults) return { type: 'done', value: { isDone: true } }
    const results = resultsIn(body)
    if (results === null) return { type: 'failed', error: notUnderstood(base, 200, true) }
    return { type: 'done', value: { isDone: true, results } }
  }

  private async judge(
    target: Target,
    status: number,
    body: Buffer,
    time: CallTime,
  ): Promise<Attempt<AtomicResult>> {
    if (status === 200) return this.committed(target, body)
    const { numbering, router } = this.sources
    const problem = readProblem(status, body)
    const { code, key, version } = problem
    if (status === 412 && key !== null && version !== null) {
      return { type: 'done', value: { isDone: false, key, version } }
    }
    const error = errorOf(problem, status, true)
    if (!RETRIED.has(status)) return { type: 'failed', error }
    if (code === 'given-up') {
      // It will never happen under this number.
      numbering.release(this.numbers)
      this.numbers = numbering.take(1)
      return { type: 'again', error, isFree: true }
    }
    const lesson = router.learn(target, problem)
    if (lesson === 'config') await time.during(router.refresh())
    return { type: 'again', error, isFree: lesson !== 'wait' }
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
 * `timeoutMs` and `signal` cover the callback too. Without a `timeoutMs` the callback may take any time: `defaultMs`
 * then bounds each request, and how long conflicts are retried.
 */
export async function transact<T>(
  clerk: Pick<Clerk, 'get' | 'atomic'>,
  work: (transaction: Transaction) => Promise<T>,
  options: CallOptions,
  defaultMs: number,
): Promise<T> {
  checkOptions(options, CALL_OPTIONS)
  const { timeoutMs, signal } = options
  const time = new CallTime(timeoutMs ?? Number.POSITIVE_INFINITY, signal)
  const retryUntil = performance.now() + (timeoutMs ?? defaultMs)
  const left = () => (timeoutMs === undefined ? options : remaining(time))
  const commit: Commit = (checks, operations) => clerk.atomic(checks, operations, left())
  const reads = new Set<Promise<unknown>>()
  const get = (key: string) => {
    const read = clerk.get(key, left())
    reads.add(read)
    return read.finally(() => reads.delete(read))
  }
  const workInTime = async (transaction: Transaction): Promise<T> => {
    const done = await time.during(Promise.all([work(transaction)]))
    if (done !== null) return done[0]
    // Pending reads have the same deadline and signal, and their errors name the cause.
    await Promise.all(reads)
    throw notSent(time)
  }
  try {
    for (let tries = 0; time.hasTime(); tries++) {
      const transaction = new Transaction({ get })
      const result = await attemptOnce(transaction, workInTime, commit)
      if (result.isDone) return result.value
      const pauseMs = backoffMs(tries, BACKOFF_MS_MAX)
      if (performance.now() + pauseMs >= retryUntil) {
        const detail = `every attempt conflicted on ${JSON.stringify(result.key)}`
        throw new ShardglassError({ code: 'timeout', detail, outcome: 'not_applied' })
      }
      await sleep(pauseMs)
    }
    throw notSent(time)
  } finally {
    time.close()
  }
}

type Commit = (
  checks: readonly Check[],
  operations: readonly AtomicOperation[],
) => Promise<AtomicResult>

async function attemptOnce<T>(
  transaction: Transaction,
  work: (transaction: Transaction) => Promise<T>,
  commit: Commit,
): Promise<
  { readonly isDone: true; readonly value: T } | Extract<AtomicResult, { isDone: false }>
> {
  let value: T
  try {
    value = await work(transaction)
    const unmet = await transaction.close()
    if (unmet !== null) throw unmet
  } catch (error) {
    // Keys that are read one after the other may show a state that never was: what it makes `work` throw does not count.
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
  // One read has seen one state.
  if (checks.length <= 1 && operations.length === 0) return { isDone: true, value }
  const result = await commit(checks, operations)
  return result.isDone ? { isDone: true, value } : result
}

/** The callback's error may rest on inconsistent reads, so it is only the cause of the failed validation. */
function unvalidated(failed: unknown, thrown: unknown): unknown {
  if (!(failed instanceof ShardglassError)) return failed
  const { code, status } = failed
  const detail = `the callback threw, and its reads could not be validated: ${failed.detail}`
  return new ShardglassError({ code, status, detail, outcome: 'not_applied', cause: thrown })
}
