// `/v1/locks/NAME`: acquire (POST), renew (PUT), release (DELETE) and inspect (GET) a lock. A held
// lock is only a key, so any node serves each step.

import { isUtf8 } from 'node:buffer'
import { randomUUID } from 'node:crypto'
import { textOf } from '../../base/bytes.ts'
import { LABEL_BYTES_MAX, type LockClient, readLock, requestTag } from '../../client/locks/info.ts'
import { stopwatch } from '../../client/locks/lease.ts'
import { LOCK_TTL_MS, LockHeldError } from '../../client/locks/lock.ts'
import { ShardglassError } from '../../client/problem.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { encodingProblem, exactNumber, sessionOf, tagsHeader } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { jsonResponse, type Route } from '../route.ts'
import { keyRoutes } from '../routes/key-routes.ts'
import type { KvRoutesOptions } from '../routes/kv-replies.ts'
import type { Watches } from '../routes/kv-watch.ts'
import { expiryOf } from '../routes/single-write.ts'
import { feedProblem, waitMsOf } from '../watch/wait.ts'
import { type AcquireRequest, Acquisition, type Lease } from './acquisition.ts'
import { GatewayKeys } from './gateway-keys.ts'
import { LOCK_DOCS } from './lock-docs.ts'
import { LockWatches } from './lock-watches.ts'

type Result = HttpResponse | Problem
type LockCall = { readonly exchange: Exchange; readonly name: string; readonly keys: GatewayKeys }
type Handler = (call: LockCall) => Promise<Result>

const PATH = '/v1/locks'
/** Acquires of one lock in progress in one process. Each reads the whole queue, and renews an entry. */
const ACQUIRES_MAX = 1_000
/** Accepts the weak tag of a compressing proxy, and the bare number from the response's body. */
const TOKEN_TAG = /^(?:W\/)?("?)([1-9]\d{0,15})\1$/
/** An acquire's parameters as they look in JSON or a form, also under the Clerk's names. */
const PARAMETERS_IN_BODY = [
  ['ttl', /[{,]\s*"ttl(?:_?ms)?"\s*:|(?:^|&)ttl(?:_?ms)?=/i],
  ['wait', /[{,]\s*"(?:wait|timeout)(?:_?ms)?"\s*:|(?:^|&)(?:wait|timeout)(?:_?ms)?=/i],
] as const

export function lockRoutes(watches: Watches): readonly Route<KvRoutesOptions>[] {
  const locks = new Locks(new LockWatches(watches))
  return [
    ...routesOf('POST', ['ttl', 'wait'], call => locks.acquire(call)),
    ...routesOf('PUT', ['ttl'], renew),
    ...routesOf('DELETE', [], call => locks.release(call)),
    ...routesOf('GET', [], inspect),
  ]
}

/** Returns a method's two routes: with the name in the path, and as `?key=`, which fits any name. */
function routesOf(
  method: Route['method'],
  query: readonly string[],
  handler: Handler,
): readonly Route<KvRoutesOptions>[] {
  const role = method === 'GET' ? 'reader' : 'writer'
  const body = method === 'PUT' || method === 'DELETE' ? { unreadBody: [] } : {}
  const route = { method, path: PATH, role, op: 'lock', doc: LOCK_DOCS[method], query } as const
  const unnamed = problem('bad-request', `name the lock: ${PATH}/NAME, or ?key=NAME`)
  return keyRoutes({ ...route, ...body }, unnamed, ({ options, exchange, key, routing }) => {
    const { shard, group: gid } = options.describe(key)
    exchange.subject = { key, shard, gid }
    const keys = new GatewayKeys(options, routing, exchange)
    return handler({ exchange, name: textOf(key), keys }).catch(problemOf)
  })
}

class Locks {
  private readonly watches: LockWatches
  /** name → the number of acquires in progress. */
  private readonly acquires = new Map<string, number>()

  constructor(watches: LockWatches) {
    this.watches = watches
  }

  async acquire({ exchange, name, keys }: LockCall): Promise<Result> {
    const request = await acquireRequestOf(exchange, name)
    if (isProblem(request)) return request
    const rejection = request.waitMs > 0 ? feedProblem(keys.options, exchange) : null
    if (rejection !== null) return rejection
    try {
      if (this.count(name, 1) > ACQUIRES_MAX) {
        return problem('overloaded', `${ACQUIRES_MAX} requests wait for this lock at this node`)
      }
      const acquisition = new Acquisition(keys, this.watches, request)
      return await exchange.wait(signal => acquisition.run(signal).then(leaseResponse, problemOf))
    } finally {
      this.count(name, -1)
    }
  }

  /** Succeeds also if the lock is already gone, so that a retry gets the same response. */
  async release({ exchange, name, keys }: LockCall): Promise<Result> {
    const version = fencingTokenOf(exchange)
    if (typeof version !== 'number') return version
    await this.watches.handOver(keys, name, version)
    return { status: 204, headers: [], body: null }
  }

  private count(name: string, change: number): number {
    const count = (this.acquires.get(name) ?? 0) + change
    if (count === 0) this.acquires.delete(name)
    else this.acquires.set(name, count)
    return count
  }
}

/** Ignores an Idempotency-Key: a stored result would say nothing about the present. */
async function renew({ exchange, name, keys }: LockCall): Promise<Result> {
  const version = fencingTokenOf(exchange)
  if (typeof version !== 'number') return version
  const expiry = expiryOf(exchange, 'touch')
  if (isProblem(expiry)) return expiry
  const { ttlMs } = expiry
  // A default could be shorter than the TTL that the client counts on.
  if (ttlMs === undefined) return problem('bad-request', 'a renewal needs ?ttl=')
  const holder = await keys.get(name)
  if (holder?.version === version && typeof holder.ttlMs !== 'number') {
    return problem(
      'condition-failed',
      'the key is not a lock: it has no TTL, and a renewal would make it expire',
    )
  }
  const sinceSent = stopwatch()
  if (holder?.version !== version || !(await keys.extend(name, version, ttlMs))) {
    exchange.ending = 'lock-lost'
    return problem('condition-failed', 'the lock is lost: it has expired or was released')
  }
  const remainingMs = ttlMs - sinceSent()
  if (remainingMs > 0) return leaseResponse({ version, remainingMs })
  return problem('timeout', 'the renewal took longer than the TTL', { outcome: 'unknown' })
}

async function inspect({ name, keys }: LockCall): Promise<Result> {
  const { holder, waiters, waiting } = await readLock(name, {
    get: () => keys.get(name),
    list: prefix => keys.list({ name, prefix }, true),
  })
  const shown = ({ ttlMs, ...fields }: LockClient) => ({ ...fields, ttl: ttlMs && ttlMs / 1000 })
  return jsonResponse({ holder: holder && shown(holder), waiters: waiters.map(shown), waiting })
}

async function acquireRequestOf(
  exchange: Exchange,
  name: string,
): Promise<AcquireRequest | Problem> {
  if (exchange.header('if-match') !== undefined) {
    return problem('bad-request', 'POST acquires a lock and takes no If-Match: renew with PUT')
  }
  const waitMs = waitMsOf(exchange)
  if (typeof waitMs !== 'number') return waitMs
  const expiry = encodingProblem(exchange) ?? expiryOf(exchange, 'put')
  if (isProblem(expiry)) return expiry
  const id = sessionOf(exchange)
  if (id !== null && isProblem(id)) return id
  const body = await new Promise<Buffer | Problem>(done => exchange.readBody(LABEL_BYTES_MAX, done))
  if (isProblem(body)) return body
  if (!isUtf8(body)) return problem('bad-request', "the body, the holder's label, must be UTF-8")
  const misplaced = PARAMETERS_IN_BODY.find(
    ([parameter, pattern]) =>
      exchange.query.get(parameter) === undefined && pattern.test(body.toString()),
  )
  if (misplaced !== undefined) {
    return problem(
      'bad-request',
      `the body is only the holder's label: put ?${misplaced[0]}= in the URL`,
    )
  }
  const tag = id === null ? '' : requestTag(`${id.client}/${id.number}${id.label ?? ''}`)
  const value = body.toString() + tag || randomUUID()
  return { name, value, ttlMs: expiry.ttlMs ?? LOCK_TTL_MS, waitMs, isRetryable: id !== null }
}

function fencingTokenOf(exchange: Exchange): number | Problem {
  const version = exactNumber(TOKEN_TAG.exec(tagsHeader(exchange, 'if-match') ?? '')?.[2])
  const detail = 'If-Match must be the ETag with which POST granted the lock, such as "7"'
  return version ?? problem('bad-request', detail)
}

function leaseResponse({ version, remainingMs }: Lease): HttpResponse {
  return jsonResponse({ version, ttl: Math.floor(remainingMs) / 1000 }, ['ETag', `"${version}"`])
}

function problemOf(error: unknown): Problem {
  if (!(error instanceof ShardglassError)) throw error
  const { cause, detail, outcome } = error
  if (error instanceof LockHeldError) return problem('lock-held', detail)
  if (cause instanceof Object && isProblem(cause)) return { ...cause, outcome }
  return problem('timeout', detail, { outcome })
}
