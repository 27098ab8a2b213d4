// Finds the limits that apply to a request of the KV service. Nearly all requests are within those of
// any keyspace. Only the others cost a read of their keyspace's status, so no limit is cached.

import { LEAST_LIMITS, type Limits } from '../shardkv/keyspaces/limits.ts'
import { ERRORS, EtcdError } from './errors.ts'
import { type Scope, statusOf } from './scope.ts'
import type { Descriptor } from './wire/descriptor.ts'
import type { TxnRequest } from './wire/messages.ts'
import { encodeProtobuf } from './wire/protobuf.ts'

type Keyed = { readonly key: string; readonly range_end?: string; readonly value?: Uint8Array }

/** More than an operation or a comparison takes in protobuf beside its keys and value. */
const ITEM_BYTES = 128
/** By this much a request must exceed its limit before etcd's gRPC server refuses it unread. */
const GRPC_OVERHEAD_BYTES = 512 * 1024

/** Throws if the request is too large. The callers check its keys and operations. */
export async function limitsFor<Request extends Keyed | TxnRequest>(
  scope: Scope,
  descriptor: Descriptor<Request>,
  request: Request,
): Promise<Limits> {
  const { keyBytes, txnOps, requestBytes } = needsOf(request)
  const mayBeLarge = requestBytes > LEAST_LIMITS.requestBytes
  if (!mayBeLarge && keyBytes <= LEAST_LIMITS.keyBytes && txnOps <= LEAST_LIMITS.txnOps)
    return LEAST_LIMITS
  const { limits = LEAST_LIMITS } = await statusOf(scope)
  if (requestBytes > limits.requestBytes)
    checkSize(encodeProtobuf(descriptor, request as never).length, limits)
  return limits
}

function checkSize(bytes: number, { requestBytes }: Limits): void {
  const max = requestBytes + GRPC_OVERHEAD_BYTES
  if (bytes > max) {
    const text = `grpc: received message larger than max (${bytes} vs. ${max})`
    throw new EtcdError('resourceExhausted', text)
  }
  if (bytes > requestBytes) throw ERRORS.tooLarge
}

/** Limits within which the request is sure to be. */
function needsOf(request: Keyed | TxnRequest): Limits {
  if ('key' in request) {
    const { key, range_end: end = '', value } = request
    const requestBytes = ITEM_BYTES + key.length + end.length + (value?.length ?? 0)
    return { keyBytes: Math.max(key.length, end.length), txnOps: 0, requestBytes }
  }
  const { compare, success, failure } = request
  const needs = { keyBytes: 0, txnOps: 0, requestBytes: ITEM_BYTES }
  const add = (part: Keyed | TxnRequest | null): void => {
    if (part === null) return
    const { keyBytes, txnOps, requestBytes } = needsOf(part)
    needs.keyBytes = Math.max(needs.keyBytes, keyBytes)
    needs.txnOps = Math.max(needs.txnOps, txnOps)
    needs.requestBytes += requestBytes
  }
  for (const one of compare) add(one)
  for (const op of [...success, ...failure])
    add(op.request_txn ?? op.request_delete_range ?? op.request_put ?? op.request_range)
  needs.txnOps += Math.max(compare.length, success.length, failure.length)
  return needs
}
