// The route by which the etcd front and `shardctl keyspace` run a batch of calls on one keyspace
// (shardkv/keyspaces/calls.ts), and the one by which a front reports its clients.

import { DecodeError } from '../../base/bytes.ts'
import { KEYSPACE_ID_MAX, rowPrefix } from '../../base/keyspace-rows.ts'
import { KEYSPACE_BATCH_BYTES_MAX } from '../../base/limits.ts'
import { KEYSPACE_NAME, TOKEN_NAME } from '../../base/tokens.ts'
import {
  CALLER_HEADER,
  KEYSPACE_HEADER,
  KEYSPACE_PATH,
  USAGE_PATH,
} from '../../client/keyspaces/link.ts'
import { type CallTrace, formatCallers } from '../../client/trace/callers.ts'
import { collectAfter } from '../../process/young-garbage.ts'
import {
  addsData,
  type Call,
  callsForm,
  decodeCalls,
  isLogged,
  type KeyspaceRequest,
  kindOf,
} from '../../shardkv/keyspaces/calls.ts'
import { decode, encode } from '../../shardkv/keyspaces/form.ts'
import { type Verdict, verdictsIn } from '../../shardkv/keyspaces/results.ts'
import { singleReply } from '../../shardkv/wire/reply.ts'
import { type FrontReport, frontReportForm } from '../clients/front-reports.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { PEER_GRANT } from '../gate/auth.ts'
import { encodingProblem, requestIdOf, routingOf } from '../gate/headers.ts'
import { readBody } from '../gate/json.ts'
import { isProblem, type Problem, type ProblemCode, problem } from '../gate/problem.ts'
import type { RequestSummary } from '../request-trace.ts'
import { Body, CHUNK_BYTES } from '../responses/body.ts'
import { contentHeaders, header, type OperationDoc, type Route } from '../route.ts'
import { batchCallersOf } from '../spans/sampled-calls.ts'
import { recordActs } from './keyspace-acts.ts'
import { summaryOf } from './keyspace-trace.ts'
import { isFailed, type KvRoutesOptions, replyProblem } from './kv-replies.ts'

type Batch = { readonly request: KeyspaceRequest; readonly calls: readonly Call[] }

const MEDIA_TYPE = 'application/octet-stream'
const BINARY = { [MEDIA_TYPE]: { schema: { type: 'string', format: 'binary' } } }
/** What a request without a body asks for. */
const STATUS = encode(callsForm, [{ type: 'status' }])
const HEADERS = contentHeaders(MEDIA_TYPE)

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
}

const DOC: OperationDoc = {
  operationId: 'keyspaceCalls',
  summary: 'Run a batch of calls on a keyspace',
  description:
    'Used by the etcd front and `shardctl keyspace`. The encoding may change between releases: ' +
    "programs use etcd's protocol at the front. Without a body, it returns the keyspace's status.",
  parameters: [
    { name: 'id', in: 'query', required: true, schema: { type: 'integer' }, example: '1' },
    header('Idempotency-Key', 'client/number; required if the batch writes'),
  ],
  requestBody: { required: false, content: BINARY },
  responses: {
    200: { description: 'The results of the calls', content: BINARY },
    409: { description: 'conflict: the cluster version is below 6' },
  },
}

export function keyspaceRoute(): Route<KvRoutesOptions> {
  return {
    method: 'POST',
    path: KEYSPACE_PATH,
    role: 'admin',
    isForPeers: true,
    isHot: true,
    query: ['id'],
    doc: DOC,
    handle: (exchange, options) => encodingProblem(exchange) ?? run(options, exchange),
  }
}

export function keyspaceUsageRoute(): Route<KvRoutesOptions> {
  return {
    method: 'POST',
    path: USAGE_PATH,
    role: 'admin',
    isForPeers: true,
    doc: {
      operationId: 'keyspaceUsage',
      summary: "Add an etcd front's calls and watchers to this node's clients",
      description: 'Used by the etcd front. The body may change between releases.',
      requestBody: { required: false, content: BINARY },
      responses: { 204: { description: 'The report is counted' } },
    },
    async handle(exchange, { traffic }) {
      const report = await readBody(exchange, KEYSPACE_BATCH_BYTES_MAX, reportOf)
      if (report !== null && isProblem(report)) return report
      if (report !== null) traffic.fronts.add(report)
      return { status: 204, headers: [], body: null }
    },
  }
}

/** Null without a body. */
function reportOf(body: Buffer): FrontReport | Problem | null {
  try {
    return body.length === 0 ? null : decode(frontReportForm, body)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return problem('bad-request', "the body is not a front's report")
  }
}

async function run(options: KvRoutesOptions, exchange: Exchange): Promise<HttpResponse | Problem> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const batch = await readBody(exchange, KEYSPACE_BATCH_BYTES_MAX, body =>
    batchOf(exchange, body.length > 0 ? body : STATUS),
  )
  if (isProblem(batch)) return batch
  const { request, calls } = batch
  const { id, kind, count } = request
  const caller = callerOf(exchange)
  // A poll is slow by design, and a front without a caller only checks its health.
  const isLoad = kind !== 'poll' && (caller !== undefined || exchange.grant !== PEER_GRANT)
  if (isLoad) {
    exchange.op = 'batch'
    exchange.operations = count
    exchange.batchCallers = batchCallersOf(exchange, count)
  }
  const { traffic } = options
  const tokenName = caller ?? routing.tokenName
  const callers = callersOf(exchange, count) ?? routing.callers
  if (kind === 'poll') traffic.polls += 1
  const outcome = await options.gateway.call(request, { ...routing, tokenName, callers })
  if (kind === 'poll') traffic.polls -= 1
  const reply = singleReply(outcome.reply)
  const location = options.describe(rowPrefix(id))
  const { shard, config, group } = location
  const { isDirect } = routing
  const verdicts = reply?.type === 'ok' ? verdictsIn(reply.value, count) : null
  if (kind === 'write' && (verdicts !== null || !outcome.isDefinite))
    recordActs(exchange, { id, name: keyspaceOf(exchange), calls, verdicts })
  const hasFailed = verdicts?.includes('noSpace') ?? isFailed(reply, isDirect)
  const summarize = (): RequestSummary => {
    const common = {
      outcome: reply?.type ?? 'timeout',
      tokenName,
      keyspace: keyspaceOf(exchange),
      shard,
      config,
      gid: group,
      slot: reply?.type === 'ok' ? reply.slot : null,
      read: kind === 'read' ? 'linearizable' : null,
      attempts: outcome.attempts,
      tries: outcome.tries,
    } as const
    return summaryOf({ id, calls, verdicts, isFailed: hasFailed, common }, exchange.batchCallers)
  }
  const trace = isLoad ? exchange.traced(hasFailed, summarize) : []
  if (reply?.type !== 'ok') {
    const context = { isRead: !isLogged(kind), isDirect, location }
    const failure = replyProblem(reply, outcome.isDefinite, context)
    if (isLoad) for (const _ of calls) traffic.batchOp('etcd', failure.code)
    return { ...failure, headers: [...failure.headers, ...location.headers, ...trace] }
  }
  for (const verdict of isLoad ? (verdicts ?? []) : []) {
    if (verdict === 'again') continue
    traffic.batchOp('etcd', CODES[verdict])
    traffic.ran(shard, kind === 'read', false)
  }
  const { value, slot } = reply
  const headers = [...HEADERS, ...location.headers, 'Shardglass-Slot', String(slot), ...trace]
  collectAfter(request.calls.length + value.length)
  const body = value.length > CHUNK_BYTES ? new Body([value]) : value
  return { status: 200, headers, body, ...(isLogged(kind) && { slot, group }) }
}

/** The contexts below the sampled callers' spans, for the leader. */
function callersOf({ batchCallers }: Exchange, calls: number): string | undefined {
  if (batchCallers.length === 0) return undefined
  const traces = new Array<CallTrace | null>(calls).fill(null)
  for (const { first, count, childTrace } of batchCallers)
    traces.fill(childTrace, first, first + count)
  return formatCallers(traces)
}

function keyspaceOf(exchange: Exchange): string | undefined {
  const name = exchange.header(KEYSPACE_HEADER)
  return name !== undefined && KEYSPACE_NAME.test(name) ? name : undefined
}

/** The token for which the front calls. Admission shares the leader by it, and history records it. */
function callerOf(exchange: Exchange): string | undefined {
  const name = exchange.grant === PEER_GRANT ? exchange.header(CALLER_HEADER) : undefined
  return name !== undefined && TOKEN_NAME.test(name) ? name : undefined
}

function batchOf(exchange: Exchange, body: Buffer): Batch | Problem {
  const digits = exchange.query.get('id') ?? ''
  const id = /^\d{1,10}$/.test(digits) ? Number(digits) : Number.NaN
  if (!(id <= KEYSPACE_ID_MAX)) return problem('bad-request', 'id must be the id of a keyspace')
  const calls = decodeCalls(body)
  if (calls === null) return problem('bad-request', 'the body is not a batch of calls of one kind')
  const kind = kindOf(calls[0])
  const count = calls.length
  const request = { id, kind, calls: body, count, addsData: calls.some(addsData) }
  if (!isLogged(kind)) return { request: { type: 'keyspace', ...request }, calls }
  const session = requestIdOf(exchange)
  if (session === null)
    return problem('bad-request', 'a batch that writes needs an Idempotency-Key')
  if (isProblem(session)) return session
  return { request: { type: 'keyspace', ...request, session }, calls }
}
