// `POST /v1/atomic`: a transaction on several keys, which may be in different groups.

import { BATCH_REQUEST_BYTES_MAX } from '../../base/limits.ts'
import type { RequestId } from '../../replica/session.ts'
import { decodeResults } from '../../shardkv/atomic/results.ts'
import type { Item } from '../../shardkv/kv/operation.ts'
import { type KeyReply, singleReply } from '../../shardkv/wire/reply.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { type Grant, keyProblem, roleProblem } from '../gate/auth.ts'
import {
  assignId,
  type RoutingOptions,
  routingOf,
  sessionOf,
  TOO_MANY_WRITES,
} from '../gate/headers.ts'
import { jsonHeadersProblem, readBody } from '../gate/json.ts'
import { isProblem, type Problem } from '../gate/problem.ts'
import { type Attempt, KEYLESS } from '../request-trace.ts'
import { jsonResponse, type Route } from '../route.ts'
import { type AtomicBody, atomicBodyOf, resultsResponse, withAddedKey } from './atomic-body.ts'
import { isSnapshotRead, oversizedGetProblem, readAtOnce } from './atomic-gets.ts'
import { singleKeyHeaderProblem } from './json-operations.ts'
import { ATOMIC_DOC } from './kv-docs.ts'
import {
  countRun,
  isFailed,
  type KeyLocation,
  type KvRoutesOptions,
  replyProblem,
  withReplayHeader,
} from './kv-replies.ts'
import { type SnapshotBudget, SnapshotReads } from './snapshot-reads.ts'

export function atomicRoute(budget: SnapshotBudget): Route<KvRoutesOptions> {
  return {
    method: 'POST',
    path: '/v1/atomic',
    op: 'atomic',
    // A reader may run gets and checks. The handler requires `writer` for writes.
    role: 'reader',
    scope: 'key',
    isHot: true,
    doc: ATOMIC_DOC,
    handle: (exchange, options) =>
      handleAtomic(options, new SnapshotReads(options, budget), exchange),
  }
}

async function handleAtomic(
  options: KvRoutesOptions,
  snapshots: SnapshotReads,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const routing = singleKeyHeaderProblem(exchange) ?? routingOf(exchange)
  if (isProblem(routing)) return routing
  const named = sessionOf(exchange)
  if (named !== null && isProblem(named)) return named
  const body =
    jsonHeadersProblem(exchange) ??
    (await readBody(exchange, BATCH_REQUEST_BYTES_MAX, atomicBodyOf))
  if (isProblem(body)) return body
  const { items } = body
  const { grant } = exchange
  const denied = grant === null ? null : grantProblem(grant, items)
  if (denied !== null) return denied
  if (isSnapshotRead(items))
    return withTrace(exchange, await readAtOnce(options, snapshots, { items, routing }))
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

/** Adds the trace headers of a transaction that was run as a snapshot read. */
function withTrace(exchange: Exchange, response: HttpResponse | Problem): HttpResponse | Problem {
  const outcome = isProblem(response) ? response.code : 'ok'
  const headers = exchange.traced(outcome !== 'ok' && outcome !== 'condition-failed', () => {
    return { op: 'atomic', outcome, ...KEYLESS, attempts: [], tries: 1 }
  })
  return { ...response, headers: [...response.headers, ...headers] }
}

function grantProblem(grant: Grant, items: readonly Item[]): Problem | null {
  for (const { key, write } of items) {
    const denied =
      write === null
        ? keyProblem(grant, key, 'read')
        : (roleProblem(grant, 'writer') ?? keyProblem(grant, key, 'write'))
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
  of: AtomicBody & { readonly submitted: Submitted; readonly isDirect: boolean },
): HttpResponse | Problem | Promise<HttpResponse> {
  const { reply, isDefinite, session: atomic, attempts, tries } = of.submitted
  const coordinator = (): KeyLocation => {
    const locations = of.items.map(({ key }) => describe(key))
    return locations.sort((one, other) => one.shard - other.shard)[0] ?? describe('')
  }
  if (!of.isDirect) exchange.owner = coordinator().group
  const trace = exchange.traced(isFailed(reply, of.isDirect), () => {
    const outcome = reply?.type ?? 'timeout'
    const keys = () => of.items.map(({ key }) => ({ key, shard: describe(key).shard }))
    const slot = reply !== null && 'slot' in reply ? reply.slot : null
    const gid = coordinator().group
    return { op: 'atomic', outcome, ...KEYLESS, gid, slot, keys, attempts, tries, atomic }
  })
  const headers = withReplayHeader(exchange, reply?.isReplayed, trace)
  if (reply?.type === 'ok') {
    return of.wantsResults
      ? resultsResponse(of.items, decodeResults(reply.value), reply.slot, headers)
      : jsonResponse({ outcome: 'applied', slot: reply.slot }, headers)
  }
  const location = coordinator()
  const found =
    oversizedGetProblem(of.items, reply) ??
    replyProblem(reply, isDefinite, { isRead: false, location, isDirect: of.isDirect })
  const named = reply?.type === 'notNumber' ? withAddedKey(found, of.items) : found
  return { ...named, headers: [...found.headers, ...headers] }
}
