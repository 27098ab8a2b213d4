// `POST /v1/batch`: many operations in one request, each with its own outcome (batch-run.ts).
// Operation i of `Idempotency-Key: c/N` has the number N + i, so the whole batch can be retried.
// The response has the request's encoding: JSON or compact binary.

import * as z from 'zod'
import { ByteReader, DecodeError } from '../../base/bytes.ts'
import {
  BATCH_REQUEST_BYTES_MAX,
  BATCH_REQUEST_OPS_MAX,
  VALUE_BYTES_MAX,
} from '../../base/limits.ts'
import type { RequestId } from '../../replica/session.ts'
import { bytesOf } from '../../shardkv/kv/operation.ts'
import {
  type BatchResult,
  COMPACT_BATCH_TYPE,
  COMPACT_BATCH_WITH_TTL,
  encodeBatchResults,
  type BatchOp as OpOf,
  readBatchOps,
} from '../../shardkv/wire/batch-form.ts'
import { DELETE_PREFIX, RESTORE_KEYS } from '../acts/catalog.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { type Grant, keyProblem, roleProblem } from '../gate/auth.ts'
import { NUMBER_MAX } from '../gate/bounds.ts'
import { assignId, encodingProblem, NO_CONDITION, routingOf, sessionOf } from '../gate/headers.ts'
import { decodeJson, jsonHeadersProblem, readBody } from '../gate/json.ts'
import { boundTo } from '../gate/labels.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { checkedKey } from '../gate/target.ts'
import type { RequestSummary } from '../request-trace.ts'
import { withinBudget } from '../responses/reservation.ts'
import { contentHeaders, type Route } from '../route.ts'
import { batchCallersOf } from '../spans/sampled-calls.ts'
import { type BatchOpName, codeOfBatch } from '../traffic.ts'
import { BatchRun } from './batch-run.ts'
import {
  BATCH_OPERATION,
  conditionFor,
  type JsonOperation,
  singleKeyHeaderProblem,
  writeOf,
} from './json-operations.ts'
import { itemValue, type JsonItem, slicedResponse } from './json-values.ts'
import { BATCH_DOC } from './kv-docs.ts'
import { type KvRoutesOptions, withReplayHeader } from './kv-replies.ts'
import { paced, pacedKindOf } from './paced-calls.ts'

export function batchRoute(): Route<KvRoutesOptions> {
  return {
    method: 'POST',
    path: '/v1/batch',
    op: 'batch',
    // A reader may run a batch of reads. The handler requires `writer` for writes.
    role: 'reader',
    scope: 'key',
    isHot: true,
    doc: BATCH_DOC,
    handle: (exchange, options) => withinBudget(options, counted => handleBatch(counted, exchange)),
  }
}

async function handleBatch(
  options: KvRoutesOptions,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const routing = singleKeyHeaderProblem(exchange) ?? routingOf(exchange)
  if (isProblem(routing)) return routing
  const given = sessionOf(exchange)
  if (given !== null && isProblem(given)) return given
  const isCompact = exchange.header('content-type') === COMPACT_BATCH_TYPE
  const badHeaders = isCompact ? encodingProblem(exchange) : jsonHeadersProblem(exchange)
  const decode = isCompact ? decodeCompactOps : decodeBatchOps
  const ops = badHeaders ?? (await readBody(exchange, BATCH_REQUEST_BYTES_MAX, decode))
  if (isProblem(ops)) return ops
  const rejection = batchProblem(exchange.grant, ops, given)
  if (rejection !== null) return rejection
  exchange.operations = ops.length
  exchange.batchCallers = batchCallersOf(exchange, ops.length)
  const hasWrites = ops.some(op => op.write !== null)
  const assigned = hasWrites ? assignId(options.numbering, given, ops.length) : null
  const session = assigned === null ? null : boundTo(assigned.session, ops)
  const now = performance.now()
  const pacedAs = pacedKindOf(exchange)
  if (hasWrites && pacedAs !== undefined)
    exchange.record(pacedAs === 'restore' ? RESTORE_KEYS : DELETE_PREFIX)
  const batch = new BatchRun(paced(options, pacedAs, routing.deadlineMs), {
    isDirect: routing.isDirect,
    tokenName: routing.tokenName,
    deadlineAt: now + routing.deadlineMs,
    retriesEndAt: now + (routing.retryMs ?? Number.POSITIVE_INFINITY),
    session,
    hasKey: given !== null,
    isRefusedWhole: isCompact,
    callers: routing.callers,
    batchCallers: exchange.batchCallers,
  })
  await batch.run(ops).finally(() => assigned?.release())
  const { results, isFailed, refusal } = batch
  const summarize = (): RequestSummary => batch.trace.summary(ops, options.describe, refusal)
  const trace = exchange.traced(isFailed || refusal !== null, summarize)
  // The batch's duration is that of its slowest group.
  if (!routing.isDirect) exchange.owner = summarize().gid
  if (refusal !== null) return refusal
  const headers = withReplayHeader(exchange, batch.isReplayed, trace)
  const counted = countOutcomes(exchange, batch)
  if (!isCompact) {
    const jsonOf = (result: BatchResult, index: number): JsonItem =>
      resultJson(result, ops[index]?.write === null)
    return { ...(await slicedResponse({ results: [] }, results, jsonOf, headers)), ...counted }
  }
  const compactHeaders = [...contentHeaders(COMPACT_BATCH_TYPE), ...headers]
  const hasTtls = exchange.header('accept')?.replaceAll(' ', '').includes(COMPACT_BATCH_WITH_TTL)
  return {
    status: 200,
    headers: compactHeaders,
    body: encodeBatchResults(results, hasTtls),
    ...counted,
  }
}

/** Notes the outcomes for the client's counters, and returns the code under which the batch counts. */
function countOutcomes(exchange: Exchange, batch: BatchRun): Pick<HttpResponse, 'problem'> {
  exchange.operationProblems = batch.problems
  exchange.outcomes = batch.outcomes
  exchange.methods = batch.methods
  for (const { code } of batch.problems) {
    // The client sends a redirected operation again, to a node that counts it.
    if (code === 'wrong-group') exchange.operations -= 1
  }
  const code = codeOfBatch(batch.codes)
  return code === undefined ? {} : { problem: code }
}

function batchProblem(
  grant: Grant | null,
  ops: readonly BatchOp[],
  session: RequestId | null,
): Problem | null {
  if (session !== null && session.number > NUMBER_MAX - ops.length) {
    return problem('bad-request', 'the request numbers of this batch would be too large')
  }
  if (grant === null) return null
  const needsWriter = ops.some(op => op.write !== null)
  const denied = needsWriter ? roleProblem(grant, 'writer') : null
  if (denied !== null) return denied
  for (const { key, write } of ops) {
    const foreign = keyProblem(grant, key, write === null ? 'read' : 'write')
    if (foreign !== null) return foreign
    if (write === null || bytesOf(write).length <= VALUE_BYTES_MAX) continue
    return problem('too-large', `a value exceeds ${VALUE_BYTES_MAX} bytes`)
  }
  return null
}

/** The JSON of one result, with the status that the operation would have had by itself. */
function resultJson(result: BatchResult, isRead: boolean): JsonItem {
  if (result.type === 'problem') return result.members as JsonItem
  const { type, version, slot } = result
  const outcome = isRead ? {} : { outcome: 'applied' }
  const common = { status: type === 'written' ? 204 : 200, ...outcome, version, slot }
  if (type === 'written') return common
  if (type === 'valueOmitted') return { ...common, isValueOmitted: true }
  const ttl = result.ttlMs === undefined ? {} : { ttl: result.ttlMs / 1000 }
  return { ...common, value: itemValue(result.value), ...ttl }
}

export const BATCH_SCHEMA = z.strictObject({
  ops: z.array(BATCH_OPERATION).min(1).max(BATCH_REQUEST_OPS_MAX),
})

/** One decoded operation of a batch. Its `name` is the one in the request, so it may be `cas`. */
export type BatchOp = OpOf<BatchOpName>

/** Decodes and validates a JSON batch. */
export function decodeBatchOps(body: Buffer): readonly BatchOp[] | Problem {
  const found = decodeJson(body, BATCH_SCHEMA)
  return 'type' in found ? found : found.ops.map(toOp)
}

/**
 * Decodes the compact encoding, which exists because validating JSON doubles the cost of an
 * operation. Both decoders must agree: test/server/http/routes/batch-ops.test.ts.
 */
export function decodeCompactOps(body: Buffer): readonly BatchOp[] | Problem {
  try {
    const ops = readBatchOps(new ByteReader(body))
    for (const { key } of ops) {
      const checked = checkedKey(key)
      if (typeof checked !== 'string') return checked
    }
    return ops
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return problem('bad-request', `the body is not a batch in its compact form: ${error.message}`)
  }
}

function toOp(given: JsonOperation): BatchOp {
  const { op: name } = given
  const key = Buffer.from(given.key, 'utf8').toString('latin1')
  if (name === 'get') return { name, key, write: null, condition: NO_CONDITION }
  return { name, key, write: writeOf(given), condition: conditionFor(given) }
}
