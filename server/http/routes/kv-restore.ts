// `POST /v1/restore`: one batch of a backup for this node's group. Batches are large, so they are
// not forwarded: the sender finds the leader itself.

import { ByteReader, DecodeError } from '../../base/bytes.ts'
import { isRow, ROW_LIMITS, ROW_PREFIX_LENGTH } from '../../base/keyspace-rows.ts'
import { collectAfter } from '../../process/young-garbage.ts'
import {
  BATCH_BYTES,
  BATCH_ENTRIES_MAX,
  isWithinLimits,
  probe,
  type RestoreEntry,
  type RestoreRequest,
  readBatch,
  readEntries,
  restoreStatus,
} from '../../shardkv/restore/batch.ts'
import { singleReply } from '../../shardkv/wire/reply.ts'
import { RESTORE_KEYS } from '../acts/catalog.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { encodingProblem, routingOf } from '../gate/headers.ts'
import { readBody } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { checkedKey } from '../gate/target.ts'
import { jsonBody, jsonResponse, type OperationDoc, type Route } from '../route.ts'
import { type KvRoutesOptions, replyProblem } from './kv-replies.ts'

const BODY_BYTES_MAX = 2 * BATCH_BYTES + ROW_LIMITS.value
const MALFORMED = problem('bad-request', 'the body is not a valid batch of a restore')

const DOC: OperationDoc = {
  operationId: 'restore-batch',
  summary: "Load one batch of a backup into this node's group; used by shardctl restore",
  description:
    'Only the leader accepts it. A batch is applied if it continues at the position of the group, ' +
    'and only during a restore of the cluster or to lost shards. Safe to retry. Without a body, it only returns the state.',
  requestBody: {
    required: false,
    content: { 'application/octet-stream': { schema: { type: 'string', format: 'binary' } } },
  },
  responses: {
    200: { description: 'the state of the group afterwards', ...jsonBody(restoreStatus.json) },
    409: { description: 'conflict: the cluster version is below 3' },
  },
}

export function restoreRoute(): Route<KvRoutesOptions> {
  const handle = (exchange: Exchange, options: KvRoutesOptions) =>
    encodingProblem(exchange) ?? load(options, exchange)
  return { method: 'POST', path: '/v1/restore', role: 'admin', doc: DOC, handle }
}

async function load(options: KvRoutesOptions, exchange: Exchange): Promise<HttpResponse | Problem> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const request = await readBody(exchange, BODY_BYTES_MAX, body =>
    body.length > 0
      ? decode(body)
      : { type: 'restore' as const, gid: options.status().gid, ...probe(0) },
  )
  if (isProblem(request)) return request
  collectAfter(request.entries.length)
  if (request.upTo > request.after || request.clear.length > 0) exchange.record(RESTORE_KEYS)
  // Batches are large, so they are forwarded only for a client that cannot reach the leader.
  const isDirect = exchange.header('shardglass-direct') !== '0'
  const { reply, isDefinite } = await options.gateway.call(request, { ...routing, isDirect })
  if (reply?.type === 'restoreStatus') return jsonResponse(reply.status)
  const rejection = singleReply(reply)
  if (rejection?.type === 'notLeader' || rejection?.type === 'wrongGroup') {
    return problem('wrong-group', `this node is not the leader of group ${request.gid}`)
  }
  const context = { isRead: false, isDirect: false, location: options.describe('\0') }
  return replyProblem(rejection?.type === 'ok' ? null : rejection, isDefinite, context)
}

/** The body is the gid, followed by the batch. */
function decode(body: Buffer): RestoreRequest | Problem {
  const reader = new ByteReader(body)
  try {
    const request: RestoreRequest = { type: 'restore', gid: reader.uint(), ...readBatch(reader) }
    reader.end()
    const entries = readEntries(request.entries)
    return entries?.every(isValid) && entries.length <= BATCH_ENTRIES_MAX ? request : MALFORMED
  } catch (error) {
    if (error instanceof DecodeError) return MALFORMED
    throw error
  }
}

function isValid(entry: RestoreEntry): boolean {
  const { key, ttlMs } = entry
  if (!isWithinLimits(entry)) return false
  if (isRow(key)) return key.length > ROW_PREFIX_LENGTH && ttlMs === 0
  return typeof checkedKey(key) === 'string'
}
