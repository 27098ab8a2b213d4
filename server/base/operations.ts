// The table of operations on a single key. Routes, batches, the encodings, the Clerk, metrics and
// alerts read it. What a table cannot express is in exhaustive switches and records over the names,
// so a new row fails to compile until each of them handles it.

import { assert } from './assert.ts'
import type { Role } from './tokens.ts'

/**
 * An operation's number in a binary encoding. It takes the low three bits of a byte, whose other
 * bits hold flags. A released code never changes.
 */
type Code = 0 | 1 | 2 | 3 | 4 | 5 | 6 | 7

type OperationSpec = {
  /** The lowest role that may run it. */
  readonly role: Role
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** The route, without the key. */
  readonly path: string
  /** What the request carries beside the key. An `integer` travels as decimal digits. */
  readonly operand: 'none' | 'bytes' | 'integer'
  readonly ttl: 'none' | 'optional' | 'required'
  /** Whether the request may ask to keep the key's current expiry. */
  readonly takesKeepTtl: boolean
  /** The value in the response: the key's value before the operation, after it, or none. */
  readonly returns: 'nothing' | 'before' | 'after'
  /** The code in a write command of the log (shardkv/kv/operation.ts); null for a read. */
  readonly logCode: Code | null
  /**
   * The code in a transaction's item (shardkv/atomic/task.ts), where 0 denotes a check. Null if
   * transactions cannot contain the operation.
   */
  readonly transactionCode: Exclude<Code, 0> | null
  /** The code in the binary encoding of a batch (shardkv/wire/batch-form.ts). */
  readonly batchCode: Code
  /** Whether that encoding can carry an expected version for the operation. */
  readonly takesBatchVersion: boolean
  /** Whether its latency histogram is exported before its first request. */
  readonly hasEagerHistogram: boolean
}

export const OPERATIONS = {
  get: {
    role: 'reader',
    method: 'GET',
    path: '/v1/kv',
    operand: 'none',
    ttl: 'none',
    takesKeepTtl: false,
    returns: 'before',
    logCode: null,
    transactionCode: null,
    batchCode: 0,
    takesBatchVersion: false,
    hasEagerHistogram: true,
  },
  /** Sets the value. Without a TTL or `keepTtl`, it removes the key's expiry. */
  put: {
    role: 'writer',
    method: 'PUT',
    path: '/v1/kv',
    operand: 'bytes',
    ttl: 'optional',
    takesKeepTtl: true,
    returns: 'nothing',
    logCode: 0,
    transactionCode: 1,
    batchCode: 1,
    takesBatchVersion: true,
    hasEagerHistogram: true,
  },
  /**
   * Sets the value to the 32-bit FNV-1a hash, in decimal, of the previous value and the operand.
   */
  puthash: {
    role: 'writer',
    method: 'POST',
    path: '/v1/puthash',
    operand: 'bytes',
    ttl: 'none',
    takesKeepTtl: false,
    returns: 'before',
    logCode: 2,
    transactionCode: null,
    batchCode: 2,
    takesBatchVersion: false,
    hasEagerHistogram: true,
  },
  delete: {
    role: 'writer',
    method: 'DELETE',
    path: '/v1/kv',
    operand: 'none',
    ttl: 'none',
    takesKeepTtl: false,
    returns: 'nothing',
    logCode: 1,
    transactionCode: 2,
    batchCode: 3,
    takesBatchVersion: true,
    hasEagerHistogram: true,
  },
  /** Sets the key's TTL. Its value and version stay. */
  touch: {
    role: 'writer',
    method: 'POST',
    path: '/v1/touch',
    operand: 'none',
    ttl: 'required',
    takesKeepTtl: false,
    returns: 'nothing',
    logCode: 3,
    transactionCode: 4,
    batchCode: 4,
    takesBatchVersion: true,
    hasEagerHistogram: false,
  },
  /** Adds to a decimal counter. The TTL applies only if the key has no expiry yet. */
  add: {
    role: 'writer',
    method: 'POST',
    path: '/v1/add',
    operand: 'integer',
    ttl: 'optional',
    takesKeepTtl: false,
    returns: 'after',
    logCode: 4,
    transactionCode: 3,
    batchCode: 5,
    takesBatchVersion: false,
    hasEagerHistogram: false,
  },
} as const satisfies Readonly<Record<string, OperationSpec>>

export type OperationName = keyof typeof OPERATIONS

/** The names of the operations whose row matches `Columns`. */
export type NameWith<Columns> = {
  [Name in OperationName]: (typeof OPERATIONS)[Name] extends Columns ? Name : never
}[OperationName]

export type WriteName = NameWith<{ logCode: Code }>
export type TransactionalName = NameWith<{ transactionCode: Code }>

export const OPERATION_NAMES = Object.keys(OPERATIONS) as readonly OperationName[]
export const EAGER_HISTOGRAM_NAMES = OPERATION_NAMES.filter(
  name => OPERATIONS[name].hasEagerHistogram,
)

export function isTransactional<Operation extends { readonly op: OperationName }>(
  operation: Operation,
): operation is Extract<Operation, { readonly op: TransactionalName }> {
  return OPERATIONS[operation.op].transactionCode !== null
}

/** The inverse of a column of codes, for a decoder: code → name. */
export function namesByCode<Column extends 'logCode' | 'transactionCode' | 'batchCode'>(
  column: Column,
): readonly (NameWith<Record<Column, Code>> | undefined)[] {
  const names: OperationName[] = []
  for (const name of OPERATION_NAMES) {
    const code: Code | null = OPERATIONS[name][column]
    if (code === null) continue
    assert(names[code] === undefined, 'no two operations share a code', code)
    names[code] = name
  }
  return Array.from(names) as NameWith<Record<Column, Code>>[]
}

/** Lists the names for an error message, as in `'put', 'delete' or 'add'`. */
export function quotedChoices(names: readonly OperationName[]): string {
  const quoted = names.map(name => `'${name}'`)
  return `${quoted.slice(0, -1).join(', ')} or ${quoted.at(-1)}`
}
