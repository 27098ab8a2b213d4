// etcd's KV service. The keyspace does a bounded part of each call in one step. What is left is
// finished here from the history: further pages, the order, and the count of a large delete.

import { assert } from '../base/assert.ts'
import { kindOf, type Op, type Scan, scanOf, txnOf } from '../shardkv/keyspaces/calls.ts'
import type { Limits } from '../shardkv/keyspaces/limits.ts'
import type { Outcome, ResultOf } from '../shardkv/keyspaces/results.ts'
import { NO_VALUE } from '../shardkv/keyspaces/rows.ts'
import type { Counts } from './counts.ts'
import { ERRORS } from './errors.ts'
import { limitsFor } from './limits.ts'
import {
  type Collected,
  collect,
  countKeys,
  keyValueOf,
  onlyOp,
  readPage,
  runTxn,
} from './pages.ts'
import { deleteFor, putFor, scanFor, spanOf, txnFor } from './requests.ts'
import { deletionEnded, run, type Scope, statusOf, sweepEnded } from './scope.ts'
import { collectRange, readFew, selectsFew, sorted } from './sorted.ts'
import type { Sent } from './wire/descriptor.ts'
import {
  DELETE_REQUEST,
  type DeleteRequest,
  type DeleteResponse,
  PUT_REQUEST,
  type PutRequest,
  type PutResponse,
  RANGE_REQUEST,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseOp,
  TXN_REQUEST,
  type TxnRequest,
  type TxnResponse,
} from './wire/messages.ts'

type OpOutcome = Extract<Outcome, { type: 'op' }>
/**
 * A call that has run. With `isDeleting` its revision is still open: `began` is the one before, and
 * `revision` rises with the first operation that turns out to change a key.
 */
type Done = {
  readonly scope: Scope
  readonly limits: Limits
  readonly isDeleting: boolean
  readonly began: number
  revision: number
}

/** How often a read of the current state begins anew after a compaction has overtaken its pages. */
const RESTARTS_MAX = 3

export async function range(
  scope: Scope,
  request: RangeRequest,
  counts: Counts,
): Promise<Sent<RangeResponse>> {
  const limits = await limitsFor(scope, RANGE_REQUEST, request)
  const whole = { ...scanFor(request, limits), revision: Math.max(0, request.revision) }
  const isPage = whole.take === request.limit + 1 && !request.count_only
  const counter = isPage && whole.revision > 0 ? counts.counter(scope, whole) : null
  const scan = counter === null ? whole : { ...whole, counts: false }
  return restarting(async () => {
    if (selectsFew(request, scan)) {
      const selected = await readFew(scope, request, scan)
      return rangeResponse(request, selected.revision, selected)
    }
    const [{ revision, page }, counted] = await Promise.all([readPage(scope, scan), counter?.()])
    const collected = await collectRange(scope, request, scan, page)
    const count = counted ?? collected.count
    const last = isPage && scan.filter === null ? collected.entries[request.limit - 1] : undefined
    if (last !== undefined) {
      const rest = { from: `${last.key}\0`, count: count - request.limit }
      counts.remember(scope, { ...scan, revision: page.revision }, rest)
    }
    return rangeResponse(request, revision, { ...collected, count })
  }, whole.revision === 0)
}

export async function put(scope: Scope, request: PutRequest): Promise<Sent<PutResponse>> {
  const limits = await limitsFor(scope, PUT_REQUEST, request)
  const result = await run(scope, txnOf(putFor(request, limits)), 'done').catch(async error => {
    if (error !== ERRORS.keyNotFound || request.lease === 0n) throw error
    // Outside a transaction, etcd checks the lease before the key.
    const call = { type: 'lease', lease: request.lease, keysFrom: null } as const
    throw (await run(scope, call, 'lease')).seconds === 0 ? ERRORS.leaseNotFound : error
  })
  return applied(putResponse(doneOf(scope, limits, result), request, onlyOp(result.outcome)))
}

export async function deleteRange(
  scope: Scope,
  request: DeleteRequest,
): Promise<Sent<DeleteResponse>> {
  const limits = await limitsFor(scope, DELETE_REQUEST, request)
  const result = await run(scope, txnOf(deleteFor(request, limits)), 'done')
  return applied(deleteResponse(doneOf(scope, limits, result), request, onlyOp(result.outcome)))
}

export async function txn(scope: Scope, request: TxnRequest): Promise<Sent<TxnResponse>> {
  const limits = await limitsFor(scope, TXN_REQUEST, request)
  const call = txnFor(request, limits)
  const isRead = kindOf(call) === 'read'
  return restarting(async () => {
    const result = await runTxn(scope, call)
    const done = doneOf(scope, limits, result)
    const finished = txnResponse(done, request, result.outcome)
    const response = await (isRead ? finished : applied(finished))
    return { ...response, header: { revision: done.revision } }
  }, isRead && !readsThePast(call))
}

export async function compact(
  scope: Scope,
  request: { readonly revision: number; readonly physical: boolean },
): Promise<{ readonly header: { readonly revision: number } }> {
  const { revision } = await run(scope, { type: 'compact', revision: request.revision }, 'done')
  if (request.physical) await sweepEnded(scope)
  return { header: { revision } }
}

function doneOf(scope: Scope, limits: Limits, { revision, isDeleting }: ResultOf<'done'>): Done {
  return { scope, limits, revision, isDeleting, began: revision }
}

/** Once a write has run, any other error would tell its client that it has not. */
function applied<T>(response: Promise<T>): Promise<T> {
  return response.catch(() => Promise.reject(ERRORS.timeout))
}

async function restarting<T>(read: () => Promise<T>, mayRestart: boolean): Promise<T> {
  for (let left = mayRestart ? RESTARTS_MAX : 0; ; left--) {
    try {
      return await read()
    } catch (error) {
      if (error !== ERRORS.compacted || left === 0) throw error
    }
  }
}

function readsThePast(op: Op): boolean {
  if (op.type === 'txn') return op.success.some(readsThePast) || op.failure.some(readsThePast)
  return op.type === 'scan' && op.revision !== 0
}

/** A nested transaction's header is empty, as in etcd. */
async function txnResponse(
  done: Done,
  request: TxnRequest,
  outcome: Outcome | null,
): Promise<Sent<TxnResponse>> {
  assert(outcome?.type === 'txn', 'a transaction has its outcome')
  const ops = outcome.isMet ? request.success : request.failure
  const responses: Sent<ResponseOp>[] = []
  for (const op of ops) {
    const own = outcome.outcomes[responses.length] ?? null
    responses.push(readyResponse(done, op, own) ?? (await opResponse(done, op, own)))
  }
  return { header: {}, succeeded: outcome.isMet, responses }
}

/** The response of a plain put, or of a range of one page, neither of which needs an await. */
function readyResponse(done: Done, op: RequestOp, own: Outcome | null): Sent<ResponseOp> | null {
  if (done.isDeleting || own?.type !== 'op' || op.request_delete_range) return null
  const { revision, page } = own
  if (op.request_put) return page === null ? { response_put: { header: { revision } } } : null
  if (op.request_range === null || page?.next !== null) return null
  return { response_range: rangeResponse(op.request_range, revision, page) }
}

async function opResponse(
  done: Done,
  op: RequestOp,
  logged: Outcome | null,
): Promise<Sent<ResponseOp>> {
  if (op.request_txn) return { response_txn: await txnResponse(done, op.request_txn, logged) }
  assert(logged?.type === 'op', 'an operation has its outcome')
  const outcome = done.isDeleting ? await settled(done, logged) : logged
  const { request_delete_range: deletion, request_put: write, request_range: read } = op
  if (deletion) return { response_delete_range: await deleteResponse(done, deletion, outcome) }
  if (write) return { response_put: await putResponse(done, write, outcome) }
  assert(read !== null && outcome.page !== null, 'a range has its page')
  const collected = await collectRange(done.scope, read, scanFor(read, done.limits), outcome.page)
  return { response_range: rangeResponse(read, outcome.revision, collected) }
}

/** The outcome with the revisions that the earlier deletes have led to, once its page can be read. */
async function settled(done: Done, outcome: OpOutcome): Promise<OpOutcome> {
  const revision = Math.max(done.revision, outcome.revision)
  const page = outcome.page && {
    ...outcome.page,
    revision: Math.min(outcome.page.revision, revision),
  }
  done.revision = revision
  if (page?.next && page.revision > done.began) await deletionEnded(done.scope, done.began)
  return { ...outcome, revision, page }
}

async function putResponse(
  { scope }: Done,
  { key }: PutRequest,
  { revision, page }: OpOutcome,
): Promise<Sent<PutResponse>> {
  if (page === null) return { header: { revision } }
  const scan = scanOf(spanOf({ key, range_end: '' }))
  const [previous] = (await collect(scope, scan, page)).entries
  return { header: { revision }, prev_kv: previous ? keyValueOf(previous) : null }
}

async function deleteResponse(
  done: Done,
  request: DeleteRequest,
  { revision, page, deleted }: OpOutcome,
): Promise<Sent<DeleteResponse>> {
  const { scope } = done
  const scan = { ...scanOf(spanOf(request, done.limits)), revision }
  const previous =
    page && (await collect(scope, request.prev_kv ? scan : { ...scan, take: 0 }, page))
  const prev_kvs = previous?.entries.map(entry => keyValueOf(entry)) ?? []
  if (!done.isDeleting) return { header: { revision }, deleted, prev_kvs }
  const count = previous?.count ?? (await countDeleted(done, scan, deleted))
  if (previous) await deletionEnded(scope, done.began)
  if (count > 0) done.revision = done.began + 1
  return { header: { revision: done.revision }, deleted: count, prev_kvs }
}

/** Waits for a lone delete, and counts its keys. Its first slice has deleted `first` of them. */
async function countDeleted({ scope, began }: Done, scan: Scan, first: number): Promise<number> {
  // Unless a key was deleted, the next revision may be another call's.
  if (first > 0 && (await statusOf(scope)).limits !== undefined) {
    await deletionEnded(scope, began)
    const { deleted = 0 } = await run(scope, { type: 'status', deletedAt: began + 1 }, 'status')
    assert(deleted >= first, 'a delete has its changes')
    return deleted
  }
  const count = await countKeys(scope, scan)
  await deletionEnded(scope, began)
  return count
}

function rangeResponse(
  request: RangeRequest,
  revision: number,
  { entries, count }: Collected,
): Sent<RangeResponse> {
  const { limit, keys_only: isKeysOnly } = request
  const more = limit > 0 && entries.length > limit
  const all = sorted(request, entries)
  const kvs = (more ? all.slice(0, limit) : all).map(entry =>
    keyValueOf(entry, isKeysOnly ? NO_VALUE : entry.value),
  )
  return { header: { revision }, kvs, more, count }
}
