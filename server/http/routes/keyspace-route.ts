// The route by which `shardctl keyspace`, the dashboard and a front without a channel run a batch of
// calls on one keyspace (keyspace-batch.ts), and the one by which a front reports its clients.

import { DecodeError } from '../../base/bytes.ts'
import { KEYSPACE_ID_MAX } from '../../base/keyspace-rows.ts'
import { KEYSPACE_BATCH_BYTES_MAX } from '../../base/limits.ts'
import {
  CALLER_HEADER,
  KEYSPACE_HEADER,
  KEYSPACE_PATH,
  USAGE_PATH,
} from '../../client/keyspaces/link.ts'
import { callsForm } from '../../shardkv/keyspaces/calls.ts'
import { decode, encode } from '../../shardkv/keyspaces/form.ts'
import { type FrontReport, frontReportForm } from '../clients/front-reports.ts'
import type { Exchange } from '../exchange.ts'
import { PEER_GRANT } from '../gate/auth.ts'
import { encodingProblem, requestIdOf, routingOf } from '../gate/headers.ts'
import { readBody } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { header, type OperationDoc, type Route } from '../route.ts'
import { MEDIA_TYPE, runBatch } from './keyspace-batch.ts'
import type { KvRoutesOptions } from './kv-replies.ts'

const BINARY = { [MEDIA_TYPE]: { schema: { type: 'string', format: 'binary' } } }
/** What a request without a body asks for. */
const STATUS = encode(callsForm, [{ type: 'status' }])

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
    handle: serve,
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

function serve(exchange: Exchange, options: KvRoutesOptions): Problem | null {
  const routing = encodingProblem(exchange) ?? routingOf(exchange)
  if (isProblem(routing)) return routing
  const digits = exchange.query.get('id') ?? ''
  const id = /^\d{1,10}$/.test(digits) ? Number(digits) : Number.NaN
  if (!(id <= KEYSPACE_ID_MAX)) return problem('bad-request', 'id must be the id of a keyspace')
  const session = requestIdOf(exchange)
  if (session !== null && isProblem(session)) return session
  const name = exchange.header(KEYSPACE_HEADER)
  const caller = exchange.grant === PEER_GRANT ? exchange.header(CALLER_HEADER) : undefined
  exchange.readBody(KEYSPACE_BATCH_BYTES_MAX, read => {
    if (!Buffer.isBuffer(read)) return exchange.respond(read)
    const body = read.length > 0 ? read : STATUS
    runBatch(options, exchange, { id, name, caller, session, routing, body })
  })
  return null
}
