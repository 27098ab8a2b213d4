// The route by which the etcd front and `shardctl keyspace` run a batch of calls on one keyspace. The
// calls are defined in shardkv/keyspaces/calls.ts.

import { KEYSPACE_ID_MAX, rowPrefix } from '../../base/keyspace-rows.ts'
import { KEYSPACE_BATCH_BYTES_MAX } from '../../base/limits.ts'
import { TOKEN_NAME } from '../../base/tokens.ts'
import { CALLER_HEADER, KEYSPACE_PATH } from '../../client/keyspaces/link.ts'
import { collectAfter } from '../../process/young-garbage.ts'
import {
  addsData,
  callsForm,
  decodeCalls,
  isLogged,
  type KeyspaceRequest,
  kindOf,
} from '../../shardkv/keyspaces/calls.ts'
import { encode } from '../../shardkv/keyspaces/form.ts'
import { singleReply } from '../../shardkv/wire/reply.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { PEER_GRANT } from '../gate/auth.ts'
import { encodingProblem, requestIdOf, routingOf } from '../gate/headers.ts'
import { readBody } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { Body, CHUNK_BYTES } from '../responses/body.ts'
import { contentHeaders, header, type OperationDoc, type Route } from '../route.ts'
import { isFailed, type KvRoutesOptions, replyProblem } from './kv-replies.ts'

const MEDIA_TYPE = 'application/octet-stream'
const BINARY = { [MEDIA_TYPE]: { schema: { type: 'string', format: 'binary' } } }
/** What a request without a body asks for. */
const STATUS = encode(callsForm, [{ type: 'status' }])
const HEADERS = contentHeaders(MEDIA_TYPE)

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

async function run(options: KvRoutesOptions, exchange: Exchange): Promise<HttpResponse | Problem> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const request = await readBody(exchange, KEYSPACE_BATCH_BYTES_MAX, body =>
    requestOf(exchange, body.length > 0 ? body : STATUS),
  )
  if (isProblem(request)) return request
  const tokenName = callerOf(exchange) ?? routing.tokenName
  const outcome = await options.gateway.call(request, { ...routing, tokenName })
  const reply = singleReply(outcome.reply)
  const location = options.describe(rowPrefix(request.id))
  const { shard, config, group } = location
  const { kind } = request
  const { isDirect } = routing
  // A poll is slow by design, so it has no span.
  const trace =
    kind === 'poll'
      ? []
      : exchange.traced(isFailed(reply, isDirect), () => ({
          op: `keyspace ${kind}`,
          outcome: reply?.type ?? 'timeout',
          key: null,
          shard,
          operations: request.count,
          config,
          gid: group,
          slot: reply?.type === 'ok' ? reply.slot : null,
          read: kind === 'read' ? 'linearizable' : null,
          attempts: outcome.attempts,
          tries: outcome.tries,
        }))
  if (reply?.type !== 'ok') {
    const context = { isRead: !isLogged(kind), isDirect, location }
    const failure = replyProblem(reply, outcome.isDefinite, context)
    return { ...failure, headers: [...failure.headers, ...location.headers, ...trace] }
  }
  const { value, slot } = reply
  const headers = [...HEADERS, ...location.headers, 'Shardglass-Slot', String(slot), ...trace]
  collectAfter(request.calls.length + value.length)
  return { status: 200, headers, body: value.length > CHUNK_BYTES ? new Body([value]) : value }
}

/** The token for which the front calls. Admission shares the leader by it, and history records it. */
function callerOf(exchange: Exchange): string | undefined {
  const name = exchange.grant === PEER_GRANT ? exchange.header(CALLER_HEADER) : undefined
  return name !== undefined && TOKEN_NAME.test(name) ? name : undefined
}

function requestOf(exchange: Exchange, body: Buffer): KeyspaceRequest | Problem {
  const digits = exchange.query.get('id') ?? ''
  const id = /^\d{1,10}$/.test(digits) ? Number(digits) : Number.NaN
  if (!(id <= KEYSPACE_ID_MAX)) return problem('bad-request', 'id must be the id of a keyspace')
  const calls = decodeCalls(body)
  if (calls === null) return problem('bad-request', 'the body is not a batch of calls of one kind')
  const kind = kindOf(calls[0])
  const count = calls.length
  const request = { id, kind, calls: body, count, addsData: calls.some(addsData) }
  if (!isLogged(kind)) return { type: 'keyspace', ...request }
  const session = requestIdOf(exchange)
  if (session === null)
    return problem('bad-request', 'a batch that writes needs an Idempotency-Key')
  return isProblem(session) ? session : { type: 'keyspace', ...request, session }
}
