// Sends one request to one particular node, agent or archive, with no routing. Only a read through
// a program's single address is repeated, since a load balancer may choose a better machine next.

import { clearInterval, setInterval } from 'node:timers'
import { jsonOf } from '../../base/json.ts'
import {
  errorOf,
  notUnderstood,
  type Problem,
  readProblem,
  type ShardglassError,
} from '../problem.ts'
import { ENTRY_ATTEMPTS_MAX } from '../relay/relays.ts'
import { HandshakeTimeout } from './connect.ts'
import {
  type Answer,
  Connections,
  type Exchange,
  type ExchangeLimits,
  failure,
} from './connections.ts'
import { type ConnectionDefaults, connectionDefaults } from './defaults.ts'
import { TlsError } from './tls-error.ts'

export type NodeCall = Omit<ExchangeLimits, 'signal'> &
  Partial<Exchange> & {
    readonly path: string
    readonly token?: string | undefined
    /** A body to send as JSON. */
    readonly json?: object | undefined
    /** Whether the request may change anything. By default, all but a GET may. */
    readonly isWrite?: boolean
    /** The read is too costly to be sent more than once. */
    readonly isCostly?: boolean
    /** The pool to use. Without one, only GET requests over TLS keep their connection open. */
    readonly connections?: Pick<Connections, 'exchange'>
  }

/** The first four got no response. `refused` is any status but 200, `odd` JSON of another shape. */
type Fault = 'timeout' | 'aborted' | 'unreachable' | 'tls' | 'refused' | 'not-json' | 'odd'

/** `reason` is the `detail` without the address. */
export type CallError = ShardglassError &
  Pick<Problem, 'deleted'> & { readonly fault: Fault; readonly reason: string }

export type CallResult<T> =
  | { readonly value: T; readonly error: null; readonly headers: Readonly<Record<string, unknown>> }
  | { readonly value: null; readonly error: CallError; readonly headers?: never }

/** A zod schema, or a function. Either throws or returns null for JSON of another shape. */
export type Decoder<T> = { parse(json: unknown): T } | ((json: unknown) => T | null)

const keptPools = new WeakMap<ConnectionDefaults, Connections>()

/**
 * The shared pool for GET requests over TLS. Callers repeat their requests, and a TLS handshake
 * costs a node far more than a request does. Idle connections do not keep the process alive.
 */
function keptTls(): Connections {
  const defaults = connectionDefaults()
  const pool = keptPools.get(defaults) ?? new Connections({ perNode: 64 })
  keptPools.set(defaults, pool)
  return pool
}

/** Ends the shared pool's probes, which would keep a finished command waiting for a frozen node. */
export async function closeKeptConnections(): Promise<void> {
  const defaults = connectionDefaults()
  const pool = keptPools.get(defaults)
  keptPools.delete(defaults)
  await pool?.close()
}

/** Resolves to the decoded JSON of a 200 response, or to why there is none. Never rejects. */
export async function callJson<T = unknown>(
  url: string,
  call: NodeCall,
  decoder: Decoder<T> = json => json as T,
): Promise<CallResult<T>> {
  const { method = 'GET', isWrite = method !== 'GET' } = call
  const answer = await callNode(url, call)
  if (answer.type === 'failed') {
    const fault = answer.cause instanceof TlsError ? 'tls' : answer.reason
    return failed(fault, failure(answer, isWrite, url), answer.cause.message)
  }
  const { status, headers, body } = answer
  if (status !== 200) {
    const problem = readProblem(status, body)
    const progress = problem.deleted === undefined ? {} : { deleted: problem.deleted }
    return failed('refused', Object.assign(errorOf(problem, status, isWrite), progress))
  }
  const invalid = (fault: Fault, cause?: unknown): CallResult<T> =>
    failed(fault, notUnderstood(url, status, isWrite, cause), 'its response is invalid')
  const json = jsonOf(body)
  if (json === undefined) return invalid('not-json')
  try {
    const value = 'parse' in decoder ? decoder.parse(json) : decoder(json)
    return value === null ? invalid('odd') : { value, error: null, headers }
  } catch (cause) {
    return invalid('odd', cause)
  }
}

function failed(fault: Fault, error: ShardglassError, reason = error.detail): CallResult<never> {
  return { value: null, error: Object.assign(error, { fault, reason }) }
}

/** Resolves to the node's response, or to the failure to get one. Never rejects. */
export async function callNode(url: string, call: NodeCall): Promise<Answer> {
  const mayRepeat = (call.method ?? 'GET') === 'GET' && call.isCostly !== true
  const isBalanced = mayRepeat && connectionDefaults().relays?.mayBeBalanced(url)
  const answer = await (isBalanced ? callHedged(url, call) : callOnce(url, call))
  // A routed request goes on to another node at this point. This one reports on its node.
  const isLate = answer.type === 'failed' && answer.cause instanceof HandshakeTimeout
  return isLate ? { ...answer, reason: 'timeout' } : answer
}

/**
 * A load balancer may have chosen a frozen machine, whose silence would pass for the node's. So
 * while a read gets no response, copies of it go out on new connections.
 */
async function callHedged(url: string, call: NodeCall): Promise<Answer> {
  const endsAt = performance.now() + call.timeoutMs
  const stop = new AbortController()
  const pools: Connections[] = []
  let timer: NodeJS.Timeout | undefined
  const hedged = new Promise<Answer>(resolve => {
    timer = setInterval(
      async () => {
        const timeoutMs = endsAt - performance.now()
        if (timeoutMs <= 0 || pools.length === ENTRY_ATTEMPTS_MAX) return
        const connections = new Connections({ perNode: 1 })
        pools.push(connections)
        const answer = await callOnce(url, { ...call, timeoutMs, connections })
        if (answer.type === 'answer' && answer.status < 500) resolve(answer)
      },
      call.timeoutMs / (ENTRY_ATTEMPTS_MAX + 1),
    )
  })
  const answer = await Promise.race([callUntilAdmitted(url, call, stop.signal), hedged])
  clearInterval(timer)
  stop.abort()
  await Promise.all(pools.map(pool => pool.close()))
  return answer
}

async function callUntilAdmitted(
  url: string,
  call: NodeCall,
  signal: AbortSignal,
): Promise<Answer> {
  const mayRepeat = connectionDefaults().relays?.isOnlyEntry(url) === true
  const endsAt = performance.now() + call.timeoutMs
  let answer = await callOnce(url, call, signal)
  for (let attempt = 1; mayRepeat && attempt < ENTRY_ATTEMPTS_MAX; attempt++) {
    const timeoutMs = endsAt - performance.now()
    if (!isTurnedAway(answer) || timeoutMs < call.timeoutMs / 2) break
    answer = await callOnce(url, { ...call, timeoutMs }, signal)
  }
  return answer
}

function isTurnedAway(answer: Answer): boolean {
  if (answer.type === 'failed') return answer.reason === 'unreachable'
  return answer.status === 503 && answer.headers.connection === 'close'
}

async function callOnce(url: string, call: NodeCall, signal?: AbortSignal): Promise<Answer> {
  const { method = 'GET', path, token, json, body = json && JSON.stringify(json) } = call
  const pool = call.connections ?? (method === 'GET' && url.startsWith('https:') ? keptTls() : null)
  const headers = {
    ...call.headers,
    ...(json && { 'content-type': 'application/json' }),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  }
  const request = { method, path, headers, ...(body !== undefined && { body }) }
  if (pool !== null) return pool.exchange(url, request, { ...call, signal })
  const connections = new Connections({ perNode: 1 })
  const answer = await connections.exchange(url, request, { ...call, signal })
  await connections.close()
  return answer
}
