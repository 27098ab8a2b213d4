// Builds the JSON body of `POST /v1/atomic` from the arguments of `Clerk.atomic`, and reads the
// results from the response.

import {
  isTransactional,
  OPERATION_NAMES,
  quotedChoices,
  type TransactionalName,
} from '../../base/operations.ts'
import { ArgumentError, isCount, isObject, kindOf } from '../arguments.ts'
import { decodeValue } from '../bulk/list.ts'
import { operationOfBatch } from '../calls/build-operation.ts'
import type { Operation, WriteCondition } from '../calls/operation.ts'
import type { Check } from './transaction.ts'

/** An operation that `Clerk.atomic` accepts: a get, a put, a delete, a touch or an add. */
export type AtomicOperation =
  | { readonly op: 'get'; readonly key: string }
  | Extract<Operation, { readonly op: TransactionalName }>

export type OperationResult = {
  readonly key: string
  /** The version that was written or read; 0 after a delete, and for an absent key. */
  readonly version: number
  /** For a get: the value before the transaction's writes; null if the key was absent. */
  readonly value?: Buffer | null
  /** For an add: the counter's new value. */
  readonly sum?: number
  /** For a get or add on a key that expires: the remaining TTL. */
  readonly ttlMs?: number
  /** For a delete: whether the key existed. */
  readonly existed?: boolean
}

type Json = Readonly<Record<string, unknown>>

export function checkOf(given: Check): Check {
  const { key, version } = isObject(given) ? given : { key: null, version: null }
  if (typeof key === 'string' && isCount(version) === null) return { key, version: Number(version) }
  throw new ArgumentError(`a check must be { key, version }, not ${kindOf(given)}`)
}

/** Validates an operation and returns its JSON form. `JSON.stringify` drops undefined members. */
export function jsonOf(given: AtomicOperation): Json & { readonly key: string } {
  const operation = operationOfBatch(given)
  if (operation.op === 'get') {
    if (operation.consistency === 'stale')
      throw new ArgumentError('a get in a transaction cannot be stale')
    return { op: 'get', key: operation.key }
  }
  if (!isTransactional(operation)) {
    const allowed = OPERATION_NAMES.filter(op => op === 'get' || isTransactional({ op }))
    throw new ArgumentError(`op in a transaction must be ${quotedChoices(allowed)}`)
  }
  const { op, key } = operation
  const common = { op, key, ...conditionJson(operation.condition) }
  if (op === 'delete') return common
  const ttl = operation.ttlMs === undefined ? undefined : operation.ttlMs / 1000
  if (op === 'touch') return { ...common, ttl }
  if (op === 'add') return { ...common, amount: operation.amount, ttl }
  op satisfies 'put'
  return { ...common, value: valueJson(operation.value), ttl, keepTtl: operation.keepTtl }
}

function valueJson(value: Uint8Array | string): Json | string {
  return typeof value === 'string' ? value : { base64: Buffer.from(value).toString('base64') }
}

function conditionJson(condition: WriteCondition | undefined): Json {
  if (condition === undefined) return {}
  if ('ifPresent' in condition) return condition
  return { version: 'ifVersion' in condition ? condition.ifVersion : 0 }
}

/** The operations' results in a response body; null if the body contains none. */
export function resultsIn(body: Buffer): readonly OperationResult[] | null {
  try {
    const { results } = JSON.parse(body.toString())
    if (!Array.isArray(results)) return null
    return results.map(({ ttl, value, ...result }) => ({
      ...result,
      ...(value !== undefined && { value: decodeValue(value) }),
      ...(ttl !== undefined && { ttlMs: Math.round(ttl * 1000) }),
    }))
  } catch {
    return null // not a JSON object: the caller reports it
  }
}
