// Changes of several keys at once. `transact` reads, keeps what is written to itself, and asks for all of it if nothing
// that was read has changed: otherwise it begins anew.

import { setTimeout as sleep } from 'node:timers/promises'
import type { ByteString } from '../base/bytes.ts'
import {
  ArgumentError,
  CALL_OPTIONS,
  checkOptions,
  isCount,
  isObject,
  kindOf,
} from './arguments.ts'
import { operationOfBatch } from './asked.ts'
import type { Clerk, Entry } from './clerk.ts'
import { type Connections, failure } from './connections.ts'
import { type Numbering, type Numbers, sessionHeaders } from './numbering.ts'
import { keyBytes, type Operation } from './operation.ts'
import { errorOf, noGroup, readProblem, ShardglassError } from './problem.ts'
import { type Attempt, backoffMs, type CallOptions, CallTime, untilDone } from './retry.ts'
import type { Router, Target } from './router.ts'

/** What a key's version is to be; 0: it is absent. */
export type Check = { readonly key: string; readonly version: number }
export type AtomicOperation = Extract<Operation, { readonly op: 'put' | 'delete' | 'add' }>

/** `isDone` false: nothing happened, since `key` has that version. */
export type AtomicResult =
  | { readonly isDone: true }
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
const OPS: readonly unknown[] = ['put', 'delete', 'add']

export async function changeAll(
  checks: readonly Check[],
  operations: readonly AtomicOperation[],
  options: CallOptions,
  sources: AtomicSources,
): Promise<AtomicResult> {
  checkOptions(options, CALL_OPTIONS)
  if (![checks, operations].every(Array.isArray)) {
    throw new ArgumentError('checks and operations are to be arrays')
  }
  const asked = { checks: checks.map(checkOf), ops: operations.map(jsonOf) }
  if (checks.length + operations.length === 0) return { isDone: true }
  const { timeoutMs = sources.timeoutMs, signal } = options
  const change = new Change(sources, asked, signal)
  try {
    const time = new CallTime(timeoutMs, signal)
    return await untilDone(time, () => change.attempt(Math.max(1, time.leftMs())))
  } finally {
    change.close()
  }
}

type Asked = {
  readonly checks: readonly Check[]
  readonly ops: readonly { readonly key: string }[]
}

/** One change over all its attempts, which have one number. */
class Change {
  private readonly sources: AtomicSources
  private readonly body: string
  private readonly keys: readonly ByteString[]
  private readonly signal: AbortSignal | undefined
  private numbers: Numbers

  constructor(sources: AtomicSources, asked: Asked, signal: AbortSignal | undefined) {
    this.sources = sources
    this.body = JSON.stringify(asked)
    this.keys = [...asked.checks, ...asked.ops].map(({ key }) => keyBytes(key))
    this.signal = signal
    this.numbers = sources.numbering.take(1)
  }

  close(): void {
    this.sources.numbering.release(this.numbers)
  }

  async attempt(leftMs: number): Promise<Attempt<AtomicResult>> {
    const { sources, body, numbers, signal } = this
    const { connections, router } = sources
    await router.latest({ timeoutMs: leftMs })
    const target = router.home(this.keys)
    if (target === null) {
      await router.refresh()
      return { type: 'again', error: noGroup('no group serves these keys') }
    }
    const timeoutMs = Math.min(ATTEMPT_MS_MAX, leftMs)
    const headers = {
      ...sources.headers,
      ...sessionHeaders(numbers, numbers.first),
      'content-type': 'application/json',
      ...router.headersFor(target.base),
      'shardglass-timeout-ms': String(Math.ceil(timeoutMs)),
    }
    const request = { method: 'POST', path: '/v1/atomic', headers, body } as const
    const answer = await connections.exchange(target.base, request, { timeoutMs, signal })
    if (answer.type === 'answer') return this.judge(target, answer.status, answer.body)
    router.suspect(target)
    void router.refresh()
    const error = failure(answer, true, target.base)
    return { type: answer.reason === 'aborted' ? 'failed' : 'again', error }
  }

  private async judge(
    target: Target,
    status: number,
    body: Buffer,
  ): Promise<Attempt<AtomicResult>> {
    if (status === 200) return { type: 'done', value: { isDone: true } }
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
    if (lesson === 'config') await router.refresh()
    return { type: 'again', error, isFree: lesson !== 'wait' }
  }
}

function checkOf(given: Check): Check {
  const { key, version } = isObject(given) ? given : { key: null, version: null }
  if (typeof key === 'string' && isCount(version) === null) return { key, version: Number(version) }
  throw new ArgumentError(`a check is { key, version }, not ${kindOf(given)}`)
}

/** As JSON has it; values as their bytes. */
function jsonOf(
  given: AtomicOperation,
): Readonly<Record<string, unknown>> & { readonly key: string } {
  const operation = operationOfBatch(given)
  if (!OPS.includes(operation.op)) {
    throw new ArgumentError("op of an atomic change is 'put', 'delete' or 'add'")
  }
  const { op, key } = operation
  if ('condition' in operation && operation.condition !== undefined) {
    throw new ArgumentError('conditions of an atomic change are its checks')
  }
  if (operation.op === 'add') return { op, key, amount: operation.amount }
  if (operation.op !== 'put') return { op, key }
  const { value, ttlMs } = operation
  const said = typeof value === 'string' ? value : { base64: Buffer.from(value).toString('base64') }
  return { op, key, value: said, ...(ttlMs === undefined ? {} : { ttl: ttlMs / 1000 }) }
}

/** What one attempt of `transact` reads and writes. */
export class Transaction {
  private readonly clerk: Pick<Clerk, 'get'>
  private readonly options: CallOptions
  private readonly read = new Map<string, Entry | null>()
  private readonly written = new Map<string, AtomicOperation>()

  constructor(clerk: Pick<Clerk, 'get'>, options: CallOptions) {
    this.clerk = clerk
    this.options = options
  }

  /** Null when the key is absent. What this transaction has written, it reads. */
  async get(key: string): Promise<Buffer | null> {
    const own = this.written.get(key)
    if (own?.op === 'put') return Buffer.from(own.value)
    if (own?.op === 'delete') return null
    if (!this.read.has(key)) {
      const entry = await this.clerk.get(key, this.options)
      // Of two reads at once both give the first answer: only one version is checked.
      if (!this.read.has(key)) this.read.set(key, entry)
    }
    return this.read.get(key)?.value ?? null
  }

  put(key: string, value: Uint8Array | string, { ttlMs }: { readonly ttlMs?: number } = {}): void {
    this.written.set(key, { op: 'put', key, value, ttlMs })
  }

  delete(key: string): void {
    this.written.set(key, { op: 'delete', key })
  }

  get checks(): readonly Check[] {
    return [...this.read].map(([key, entry]) => ({ key, version: entry?.version ?? 0 }))
  }

  get operations(): readonly AtomicOperation[] {
    return [...this.written.values()]
  }
}

export async function transact<T>(
  clerk: Pick<Clerk, 'get' | 'atomic'>,
  work: (transaction: Transaction) => Promise<T>,
  options: CallOptions,
  defaultMs: number,
): Promise<T> {
  checkOptions(options, CALL_OPTIONS)
  const { timeoutMs = defaultMs, signal } = options
  const endsAt = performance.now() + timeoutMs
  for (let tries = 0; ; tries++) {
    const left = { timeoutMs: Math.max(1, endsAt - performance.now()), ...(signal && { signal }) }
    const transaction = new Transaction(clerk, left)
    const result = await attemptOnce(clerk, transaction, work, left)
    if (result.isDone) return result.value
    if (performance.now() >= endsAt) {
      const detail = `others changed ${JSON.stringify(result.key)} each time`
      throw new ShardglassError({ code: 'timeout', detail, outcome: 'not_applied' })
    }
    await sleep(backoffMs(tries, BACKOFF_MS_MAX))
  }
}

async function attemptOnce<T>(
  clerk: Pick<Clerk, 'atomic'>,
  transaction: Transaction,
  work: (transaction: Transaction) => Promise<T>,
  options: CallOptions,
): Promise<
  { readonly isDone: true; readonly value: T } | Extract<AtomicResult, { isDone: false }>
> {
  let value: T
  try {
    value = await work(transaction)
  } catch (error) {
    // Keys that are read one after the other may show a state that never was: what it makes `work` throw does not count.
    const { checks } = transaction
    if (checks.length < 2 || error instanceof ShardglassError) throw error
    const result = await clerk.atomic(checks, [], options).catch(() => null)
    if (result === null || result.isDone) throw error
    return result
  }
  const { checks, operations } = transaction
  // One read has seen one state.
  if (checks.length <= 1 && operations.length === 0) return { isDone: true, value }
  const result = await clerk.atomic(checks, operations, options)
  return result.isDone ? { isDone: true, value } : result
}
