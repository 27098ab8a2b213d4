// Runs a batch of calls on one keyspace (shardkv/keyspaces/calls.ts), and counts, traces and logs it.
// The batch has come by HTTP (keyspace-route.ts) or as a frame (keyspace-frames.ts).

import { rowPrefix } from '../../base/keyspace-rows.ts'
import { KEYSPACE_NAME, TOKEN_NAME } from '../../base/tokens.ts'
import { type CallTrace, formatCallers } from '../../client/trace/callers.ts'
import { collectAfter } from '../../process/young-garbage.ts'
import type { RequestId } from '../../replica/session.ts'
import {
  addsData,
  type Call,
  decodeCalls,
  isLogged,
  type KeyspaceRequest,
  kindOf,
} from '../../shardkv/keyspaces/calls.ts'
import { NO_SLOT } from '../../shardkv/keyspaces/renewals.ts'
import { type Verdict, verdictsIn } from '../../shardkv/keyspaces/results.ts'
import { type ShardkvReply, singleReply } from '../../shardkv/wire/reply.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { PEER_GRANT } from '../gate/auth.ts'
import type { RoutingOptions } from '../gate/headers.ts'
import { type Problem, type ProblemCode, problem } from '../gate/problem.ts'
import type { Outcome } from '../gateway/gateway.ts'
import type { RequestSummary } from '../request-trace.ts'
import { contentHeaders } from '../route.ts'
import { batchCallersOf } from '../spans/sampled-calls.ts'
import { recordActs } from './keyspace-acts.ts'
import { Gathering } from './keyspace-gathering.ts'
import { summaryOf } from './keyspace-trace.ts'
import { isFailed, type KvRoutesOptions, replyProblem } from './kv-replies.ts'

export type ReceivedBatch = {
  /** The keyspace. */
  readonly id: number
  /** Its name, as the sender gives it. */
  readonly name: string | undefined
  /** The token for which a front calls. Admission shares the leader by it, and history records it. */
  readonly caller: string | undefined
  readonly session: RequestId | null
  readonly routing: RoutingOptions
  readonly body: Buffer
}

/** A batch that the gateway has taken. */
type Running = Pick<ReceivedBatch, 'name'> & {
  readonly request: KeyspaceRequest
  readonly calls: readonly Call[]
  readonly tokenName: string | undefined
  readonly isDirect: boolean
  /** Whether metrics and traces count it. */
  readonly isLoad: boolean
}

export const MEDIA_TYPE = 'application/octet-stream'
const HEADERS = contentHeaders(MEDIA_TYPE)
const gatherings = new WeakMap<KvRoutesOptions['gateway'], Gathering>()

/** How metrics count a call that has run. None is a failure of the cluster. */
const CODES: Readonly<Record<Exclude<Verdict, 'again'>, ProblemCode | undefined>> = {
  ok: undefined,
  unmet: 'condition-failed',
  compacted: 'condition-failed',
  future: 'condition-failed',
  leaseExists: 'condition-failed',
  keyNotFound: 'no-such-key',
  leaseNotFound: 'no-such-key',
  missing: 'not-found',
  noSpace: 'conflict',
  tooMuchWork: 'too-large',
  malformed: 'bad-request',
  importing: 'restoring',
  restoring: 'restoring',
  notEmpty: 'conflict',
  superseded: 'conflict',
  denied: 'forbidden',
}

/** Responds through the exchange, now or later. */
export function runBatch(options: KvRoutesOptions, exchange: Exchange, batch: ReceivedBatch): void {
  const { id, session, routing, body } = batch
  const name = valid(KEYSPACE_NAME, batch.name)
  const caller = valid(TOKEN_NAME, batch.caller)
  const calls = decodeCalls(body)
  if (calls === null)
    return exchange.respond(problem('bad-request', 'the body is not a batch of calls of one kind'))
  const kind = kindOf(calls[0])
  if (isLogged(kind) && session === null)
    return exchange.respond(problem('bad-request', 'a batch that writes needs an Idempotency-Key'))
  const count = calls.length
  const request: KeyspaceRequest = {
    type: 'keyspace',
    id,
    kind,
    calls: body,
    count,
    addsData: calls.some(addsData),
    ...(isLogged(kind) && session && { session }),
  }
  // A poll is slow by design, and a front without a caller only checks its health.
  const isLoad = kind !== 'poll' && (caller !== undefined || exchange.grant !== PEER_GRANT)
  if (isLoad) {
    exchange.op = 'batch'
    exchange.operations = count
    exchange.batchCallers = batchCallersOf(exchange, count)
  }
  if (exchange.grant !== PEER_GRANT) recordActs(exchange, { id, name, calls, verdicts: null })
  const { isDirect, deadlineMs, retryMs } = routing
  const tokenName = caller ?? routing.tokenName
  const callers = callersOf(exchange, count) ?? routing.callers
  const running = { name, request, calls, tokenName, isDirect, isLoad }
  const how = { isDirect, deadlineMs, retryMs, tokenName, callers }
  const start = (done?: () => void): void =>
    options.gateway.execute(request, how, (reply, isDefinite, attempts, tries) => {
      done?.()
      const outcome = { reply, isDefinite, attempts, tries }
      exchange.guard(() => exchange.respond(responseOf(options, exchange, running, outcome)))
    })
  if (kind === 'renew')
    return gatherings
      .getOrInsertComputed(options.gateway, () => new Gathering())
      .add(done => exchange.guard(() => start(done)))
  if (kind !== 'poll') return start()
  options.traffic.polls += 1
  start(() => {
    options.traffic.polls -= 1
  })
}

function responseOf(
  options: KvRoutesOptions,
  exchange: Exchange,
  { name, request, calls, tokenName, isDirect, isLoad }: Running,
  outcome: Outcome<ShardkvReply>,
): HttpResponse | Problem {
  const { traffic } = options
  const { id, kind, count } = request
  const reply = singleReply(outcome.reply)
  const location = options.describe(rowPrefix(id))
  const { shard, config, group } = location
  const verdicts = reply?.type === 'ok' ? verdictsIn(reply.value, count) : null
  if (exchange.grant !== PEER_GRANT) recordActs(exchange, { id, name, calls, verdicts })
  const isDeferred = kind === 'renew' && reply?.type === 'ok' && reply.slot === NO_SLOT
  const hasFailed = verdicts?.includes('noSpace') ?? isFailed(reply, isDirect)
  const summarize = (): RequestSummary => {
    const common = {
      outcome: reply?.type ?? 'timeout',
      tokenName,
      keyspace: name,
      shard,
      config,
      gid: group,
      slot: reply?.type === 'ok' && !isDeferred ? reply.slot : null,
      read: kind === 'read' || isDeferred ? 'linearizable' : null,
      attempts: outcome.attempts,
      tries: outcome.tries,
    } as const
    return summaryOf({ id, calls, verdicts, isFailed: hasFailed, common }, exchange.batchCallers)
  }
  if (isLoad) exchange.owner = group
  const trace = isLoad ? exchange.traced(hasFailed, summarize) : []
  if (reply?.type !== 'ok') {
    const context = { isRead: !isLogged(kind), isDirect, location }
    const failure = replyProblem(reply, outcome.isDefinite, context)
    if (isLoad) for (const _ of calls) traffic.batchOp('etcd', failure.code, group)
    return { ...failure, headers: [...failure.headers, ...location.headers, ...trace] }
  }
  for (const verdict of isLoad ? (verdicts ?? []) : []) {
    if (verdict === 'again') continue
    traffic.batchOp('etcd', CODES[verdict], group)
    traffic.ran(shard, kind === 'read', false)
  }
  const { value, slot } = reply
  const headers = [...HEADERS, ...location.headers, 'Shardglass-Slot', String(slot), ...trace]
  collectAfter(request.calls.length + value.length)
  const decided = isLogged(kind) && !isDeferred && { slot, group }
  return { status: 200, headers, body: value, ...decided }
}

/** The contexts below the sampled callers' spans, for the leader. */
function callersOf({ batchCallers }: Exchange, calls: number): string | undefined {
  if (batchCallers.length === 0) return undefined
  const traces = new Array<CallTrace | null>(calls).fill(null)
  for (const { first, count, childTrace } of batchCallers)
    traces.fill(childTrace, first, first + count)
  return formatCallers(traces)
}

function valid(pattern: RegExp, name: string | undefined): string | undefined {
  return name !== undefined && pattern.test(name) ? name : undefined
}
