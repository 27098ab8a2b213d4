// Checks the requests of etcd's KV service as etcd does, and turns them into calls on a keyspace.

import type { ByteString } from '../base/bytes.ts'
import { TXN_OPS_MAX } from '../base/limits.ts'
import {
  type Compare,
  type Delete,
  type Filter,
  type Op,
  type Put,
  type Scan,
  type Span,
  spanOfKey,
  type Txn,
} from '../shardkv/keyspaces/calls.ts'
import { GREATEST_LIMITS, LEAST_LIMITS, type Limits } from '../shardkv/keyspaces/limits.ts'
import { ERRORS, ownError } from './errors.ts'
import {
  type CompareRequest,
  type DeleteRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  SORT_ORDERS,
  SORT_TARGETS,
  type TxnRequest,
} from './wire/messages.ts'

type Bounded = { readonly key: ByteString; readonly range_end: ByteString }

/** A comparison's targets and relations, in the order of their numbers in the protocol. */
export const TARGETS = ['version', 'create', 'mod', 'value', 'lease'] as const
export const RELATIONS = ['equal', 'greater', 'less', 'unequal'] as const

/** No end means one key, and the end `\0` means all keys from there on. */
export function spanOf({ key, range_end: end }: Bounded, { keyBytes } = GREATEST_LIMITS): Span {
  // One byte more than the longest key decides every comparison with a key.
  const from = key.slice(0, keyBytes + 1)
  if (end === '') return spanOfKey(from)
  return { from, to: end === '\0' ? '' : end.slice(0, keyBytes + 1) }
}

export function scanFor(
  request: RangeRequest,
  limits = LEAST_LIMITS,
): Scan & { readonly type: 'scan' } {
  const { key, limit, revision, sort_order: order, sort_target: target } = request
  if (key === '') throw ERRORS.emptyKey
  if (SORT_ORDERS[order] === undefined || SORT_TARGETS[target] === undefined)
    throw ERRORS.invalidSort
  const filter = filterOf(request)
  const isInKeyOrder = SORT_TARGETS[target] === 'KEY' && SORT_ORDERS[order] !== 'DESCEND'
  // With a target but no order or filter, etcd applies the limit before it sorts.
  const stopsEarly = limit > 0 && (isInKeyOrder || (SORT_ORDERS[order] === 'NONE' && !filter))
  // One key beyond the limit shows whether there are more.
  const most = Math.min(Number.MAX_SAFE_INTEGER, stopsEarly ? limit + 1 : Number.POSITIVE_INFINITY)
  const take = request.count_only ? 0 : most
  const hasValues = !request.keys_only || SORT_TARGETS[target] === 'VALUE'
  const { from, to } = spanOf(request, limits)
  // A transaction has many scans, and a spread of `scanOf` would cost more than all the rest.
  return { type: 'scan', from, to, revision, take, hasValues, counts: true, filter, cursor: null }
}

function filterOf(request: RangeRequest): Filter | null {
  const { min_mod_revision: modMin, max_mod_revision: modMax } = request
  const { min_create_revision: createMin, max_create_revision: createMax } = request
  const isFiltered = modMin !== 0 || modMax !== 0 || createMin !== 0 || createMax !== 0
  return isFiltered ? { modMin, modMax, createMin, createMax } : null
}

export function putFor(request: PutRequest, { keyBytes } = LEAST_LIMITS): Put {
  const { key, value, lease, ignore_value: keepsValue, ignore_lease: keepsLease } = request
  if (key === '') throw ERRORS.emptyKey
  if (keepsValue && value.length > 0) throw ERRORS.valueProvided
  if (keepsLease && lease !== 0n) throw ERRORS.leaseProvided
  if (key.length > keyBytes) {
    const until = keyBytes === LEAST_LIMITS.keyBytes ? ' below cluster version 7' : ''
    const text = `a key has ${key.length} bytes: the limit is ${keyBytes}${until}`
    throw ownError('invalidArgument', text)
  }
  return {
    type: 'put',
    key,
    value: keepsValue ? null : value,
    lease: keepsLease ? null : lease,
    wantsPrevious: request.prev_kv,
  }
}

export function deleteFor(request: DeleteRequest, limits = LEAST_LIMITS): Delete {
  if (request.key === '') throw ERRORS.emptyKey
  return { type: 'delete', ...spanOf(request, limits), wantsPrevious: request.prev_kv }
}

export function txnFor(request: TxnRequest, limits = LEAST_LIMITS): Txn {
  const txn = nestedTxnFor(request, limits, 0)
  writesOf(request.success)
  writesOf(request.failure)
  return txn
}

function nestedTxnFor(request: TxnRequest, limits: Limits, depth: number): Txn {
  const { compare, success, failure } = request
  const ops = Math.max(compare.length, success.length, failure.length)
  if (ops > limits.txnOps || (ops > 0 && depth >= TXN_OPS_MAX)) throw ERRORS.tooManyOps
  const left = { ...limits, txnOps: limits.txnOps - ops }
  const convert = (op: RequestOp): Op => opFor(op, left, depth + 1)
  return {
    type: 'txn',
    compares: compare.map(one => compareFor(one, limits)),
    success: success.map(convert),
    failure: failure.map(convert),
  }
}

/** An operation with several requests runs only the last, as in any `oneof`. */
function opFor(op: RequestOp, limits: Limits, depth: number): Op {
  if (op.request_txn !== null) return nestedTxnFor(op.request_txn, limits, depth)
  if (op.request_delete_range !== null) return deleteFor(op.request_delete_range, limits)
  if (op.request_put !== null) return putFor(op.request_put, limits)
  if (op.request_range !== null) return scanFor(op.request_range, limits)
  throw ERRORS.keyNotFound
}

function compareFor(request: CompareRequest, limits: Limits): Compare {
  if (request.key === '') throw ERRORS.emptyKey
  const target = TARGETS[request.target]
  const relation = RELATIONS[request.result] ?? 'any'
  const { version, create_revision: create, mod_revision: mod, lease, value } = request
  if (target === undefined) throw ownError('invalidArgument', 'a comparison has an unknown target')
  const number = { version, create, mod, lease, value: 0n }[target]
  return { ...spanOf(request, limits), target, relation, number, value }
}

type Writes = { readonly puts: Set<ByteString>; readonly deletes: Bounded[] }

/**
 * Collects what the operations may write. Throws if a key could be put twice, or put and deleted.
 * It misses the same overlaps as etcd: a delete that ends with `\0`, or in a later nested transaction.
 */
function writesOf(ops: readonly RequestOp[]): Writes {
  const own = ops.filter(op => op.request_txn === null)
  const deletes: Bounded[] = own.flatMap(op => op.request_delete_range ?? [])
  const puts = new Set<ByteString>()
  const add = (key: ByteString): void => {
    const isDeleted = ({ key: from, range_end: to }: Bounded): boolean =>
      to === '' ? key === from : key >= from && key < to
    if (puts.has(key) || deletes.some(isDeleted)) throw ERRORS.duplicateKey
    puts.add(key)
  }
  for (const { request_txn: nested } of ops) {
    if (nested === null) continue
    const success = writesOf(nested.success)
    const failure = writesOf(nested.failure)
    for (const key of new Set([...success.puts, ...failure.puts])) add(key)
    for (const one of [...success.deletes, ...failure.deletes]) deletes.push(one)
  }
  for (const op of own) if (op.request_put && !op.request_delete_range) add(op.request_put.key)
  return { puts, deletes }
}
