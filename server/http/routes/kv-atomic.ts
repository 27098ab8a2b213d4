// `POST /v1/atomic`: a transaction on several keys, which may be in different groups.

import * as z from 'zod'
import { assert } from '../../base/assert.ts'
import { textOf } from '../../base/bytes.ts'
import { ATOMIC_KEYS_MAX, BATCH_REQUEST_BYTES_MAX, VALUE_BYTES_MAX } from '../../base/limits.ts'
import { isTransactional } from '../../base/operations.ts'
import type { RequestId } from '../../replica/session.ts'
import { decodeResults } from '../../shardkv/atomic/results.ts'
import { bytesOf, type Item } from '../../shardkv/kv/operation.ts'
import { type KeyReply, singleReply } from '../../shardkv/wire/reply.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { type Grant, keyProblem, roleProblem } from '../gate/auth.ts'
import {
  assignId,
  NO_CONDITION,
  type RoutingOptions,
  routingOf,
  sessionOf,
  TOO_MANY_WRITES,
} from '../gate/headers.ts'
import { decodeJson, jsonHeadersProblem, readBody } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { type Attempt, KEYLESS } from '../request-trace.ts'
import { jsonResponse, type Route } from '../route.ts'
import {
  ATOMIC_OPERATION,
  conditionFor,
  singleKeyHeaderProblem,
  VERSIONED_KEY,
  writeOf,
} from './json-operations.ts'
import { ATOMIC_DOC } from './kv-docs.ts'
import {
  countRun,
  isFailed,
  type KeyLocation,
  type KvRoutesOptions,
  replyProblem,
  withReplayHeader,
} from './kv-replies.ts'

export const ATOMIC_SCHEMA = z.strictObject({
  checks: z.array(VERSIONED_KEY).max(ATOMIC_KEYS_MAX).default([]),
  ops: z.array(ATOMIC_OPERATION).max(ATOMIC_KEYS_MAX).default([]),
  results: z.boolean().optional().describe('return the new version, and sum, of each operation'),
})

export function atomicRoute(options: KvRoutesOptions): Route {
  return {
    method: 'POST',
    path: '/v1/atomic',
    op: 'atomic',
    // A reader may run a transaction that only checks. The handler requires `writer` for writes.
    role: 'reader',
    scope: 'key',
    isHot: true,
    doc: ATOMIC_DOC,
    handle: exchange => handleAtomic(options, exchange),
  }
}

async function handleAtomic(
  options: KvRoutesOptions,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const routing = singleKeyHeaderProblem(exchange) ?? routingOf(exchange)
  if (isProblem(routing)) return routing
  const named = sessionOf(exchange)
  if (named !== null && isProblem(named)) return named
  const body =
    jsonHeadersProblem(exchange) ?? (await readBody(exchange, BATCH_REQUEST_BYTES_MAX, bodyOf))
  if (isProblem(body)) return body
  const { items } = body
  const { grant } = exchange
  const denied = grant === null ? null : grantProblem(grant, items)
  if (denied !== null) return denied
  // Ignore a reader's id: checks are safe to repeat, and a reader must not use up a writer's ids.
  const given = grant?.role === 'reader' ? null : named
  const deadlineAt = performance.now() + routing.deadlineMs
  for (;;) {
    const deadlineMs = Math.max(1, deadlineAt - performance.now())
    const submitted = await call(options, { items, given, routing: { ...routing, deadlineMs } })
    if ('code' in submitted) return submitted
    // An aborted transaction had no effect. Retry it under a new id, unless the client chose the
    // id.
    const isOver = given !== null || performance.now() >= deadlineAt
    if (submitted.reply?.type === 'givenUp' && !isOver) continue
    for (const { key, write } of submitted.reply?.type === 'givenUp' ? [] : items) {
      countRun(options.traffic, write === null, submitted.reply, options.describe(key).shard)
    }
    return responseOf(options, exchange, { submitted, ...body, isDirect: routing.isDirect })
  }
}

function grantProblem(grant: Grant, items: readonly Item[]): Problem | null {
  for (const { key, write } of items) {
    const denied = (write === null ? null : roleProblem(grant, 'writer')) ?? keyProblem(grant, key)
    if (denied !== null) return denied
  }
  return null
}

type Transaction = {
  readonly items: readonly Item[]
  readonly given: RequestId | null
  readonly routing: RoutingOptions
}

type Submitted = {
  readonly reply: KeyReply | null
  readonly isDefinite: boolean
  readonly session: RequestId
  readonly attempts: readonly Attempt[]
  readonly tries: number
}

async function call(
  { numbering, gateway }: KvRoutesOptions,
  { items, given, routing }: Transaction,
): Promise<Submitted | Problem> {
  const assigned = assignId(numbering, given)
  if (assigned === null) return TOO_MANY_WRITES
  const { session } = assigned
  const request = { type: 'atomic', session, items } as const
  const { reply, isDefinite, attempts, tries } = await gateway
    .call(request, routing)
    .finally(() => assigned.release())
  return { reply: singleReply(reply), isDefinite, session, attempts, tries }
}

function responseOf(
  { describe }: KvRoutesOptions,
  exchange: Exchange,
  of: Body & { readonly submitted: Submitted; readonly isDirect: boolean },
): HttpResponse | Problem {
  const { reply, isDefinite, session: atomic, attempts, tries } = of.submitted
  const coordinator = (): KeyLocation => {
    const locations = of.items.map(({ key }) => describe(key))
    return locations.sort((one, other) => one.shard - other.shard)[0] ?? describe('')
  }
  const trace = exchange.traced(isFailed(reply, of.isDirect), () => {
    const outcome = reply?.type ?? 'timeout'
    const keys = () => of.items.map(({ key }) => ({ key, shard: describe(key).shard }))
    const slot = reply !== null && 'slot' in reply ? reply.slot : null
    const gid = coordinator().group
    return { op: 'atomic', outcome, ...KEYLESS, gid, slot, keys, attempts, tries, atomic }
  })
  const headers = withReplayHeader(exchange, reply?.isReplayed, trace)
  if (reply?.type === 'ok') {
    const results = of.wantsResults ? { results: resultsOf(of.items, reply.value) } : {}
    return jsonResponse({ outcome: 'applied', slot: reply.slot, ...results }, headers)
  }
  const location = coordinator()
  const found = replyProblem(reply, isDefinite, { isRead: false, location, isDirect: of.isDirect })
  return { ...found, headers: [...found.headers, ...headers] }
}

/** Returns the result of each item that writes, in the order of the body's `ops`. */
function resultsOf(items: readonly Item[], encoded: Uint8Array): readonly object[] {
  const results = new Map(decodeResults(encoded).map(result => [result.index, result]))
  return items
    .filter(({ write }) => write !== null)
    .map((item, index) => {
      const result = results.get(index)
      assert(result !== undefined, 'a committed transaction has every result that it requested')
      const { version, sum, ttlMs } = result
      const key = textOf(item.key)
      if (item.write?.op === 'delete') return { key, version: 0, existed: version > 0 }
      if (item.write?.op !== 'add') return { key, version }
      const ttl = ttlMs === undefined ? {} : { ttl: ttlMs / 1000 }
      return { key, version, sum: Number(Buffer.from(sum).toString()), ...ttl }
    })
}

type Body = { readonly items: readonly Item[]; readonly wantsResults: boolean }

function bodyOf(bytes: Buffer): Body | Problem {
  const found = decodeJson(bytes, ATOMIC_SCHEMA)
  if ('type' in found) return found
  const items = itemsOf(found)
  if (isProblem(items)) return items
  if (found.results !== true) return { items, wantsResults: false }
  const indexed = items.map((item, resultIndex) =>
    item.write === null ? item : { ...item, resultIndex },
  )
  return { items: indexed, wantsResults: true }
}

/** Merges ops and checks into one item per key. The items of `ops` come first, in order. */
function itemsOf(found: z.output<typeof ATOMIC_SCHEMA>): readonly Item[] | Problem {
  const items = new Map<string, Item>()
  for (const op of found.ops) {
    const key = Buffer.from(op.key, 'utf8').toString('latin1')
    const write = writeOf(op)
    if (items.has(key)) return problem('bad-request', 'a key appears twice in ops')
    assert(isTransactional(write), 'the schema admits only the operations of transactions')
    items.set(key, { key, condition: conditionFor(op), write })
  }
  const checked = new Set<string>()
  for (const check of found.checks) {
    const key = Buffer.from(check.key, 'utf8').toString('latin1')
    const { condition = NO_CONDITION, write = null } = items.get(key) ?? {}
    if (checked.has(key) || condition !== NO_CONDITION) {
      return problem('bad-request', 'a key appears twice with a version')
    }
    checked.add(key)
    items.set(key, { key, condition: conditionFor(check), write })
  }
  for (const { write } of items.values()) {
    if (write === null || bytesOf(write).length <= VALUE_BYTES_MAX) continue
    return problem('too-large', `a value exceeds ${VALUE_BYTES_MAX} bytes`)
  }
  if (items.size === 0) return problem('bad-request', 'there is nothing to check or to change')
  if (items.size <= ATOMIC_KEYS_MAX) return [...items.values()]
  return problem('too-large', `a transaction is limited to ${ATOMIC_KEYS_MAX} keys`)
}
