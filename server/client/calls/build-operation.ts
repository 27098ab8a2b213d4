// Builds operations from a caller's arguments, or throws an ArgumentError. Values are copied: a
// buffer that the caller reuses right after the call must not change what is written.

import { types } from 'node:util'
import { TTL_MS_MAX, VALUE_BYTES_MAX } from '../../base/limits.ts'
import { OPERATION_NAMES, type OperationName, quotedChoices } from '../../base/operations.ts'
import {
  ArgumentError,
  CALL_OPTIONS,
  checkArgument,
  checkOptions,
  isBoolean,
  isCount,
  isObject,
  isWhole,
  kindOf,
  NO_OPTIONS,
  type OptionChecks,
} from '../arguments.ts'
import { ShardglassError } from '../problem.ts'
import type { Operation, WriteCondition } from './operation.ts'

const CONSISTENCIES: readonly unknown[] = ['linearizable', 'stale']
const isConsistency = (value: unknown): string | null =>
  CONSISTENCIES.includes(value) ? null : "'linearizable' or 'stale'"
export const isTtl = (value: unknown): string | null =>
  typeof value === 'number' && value > 0 && value <= TTL_MS_MAX
    ? null
    : 'a positive number of milliseconds, up to ten years'
/** Accepts any value. Used for the option `condition`, which `conditionOf` validates later. */
const anything = (): null => null

const READ_OPTIONS: OptionChecks = new Map([...CALL_OPTIONS, ['consistency', isConsistency]])
const WRITE_OPTIONS: OptionChecks = new Map([...CALL_OPTIONS, ['condition', anything]])
const EXPIRY_OPTIONS: OptionChecks = new Map([
  ['ttlMs', isTtl],
  ['keepTtl', isBoolean],
])
const PUT_OPTIONS: OptionChecks = new Map([...WRITE_OPTIONS, ...EXPIRY_OPTIONS])
const CAS_OPTIONS: OptionChecks = new Map([...CALL_OPTIONS, ...EXPIRY_OPTIONS])
const ADD_OPTIONS: OptionChecks = new Map([...WRITE_OPTIONS, ['ttlMs', isTtl]])
const OPTIONS: Readonly<Record<OperationName, OptionChecks>> = {
  get: READ_OPTIONS,
  put: PUT_OPTIONS,
  puthash: WRITE_OPTIONS,
  delete: WRITE_OPTIONS,
  touch: WRITE_OPTIONS,
  add: ADD_OPTIONS,
}

/** A call's positional arguments, not yet validated. */
type RawArguments = {
  readonly op: OperationName
  readonly key: unknown
  readonly value?: unknown
  readonly ttlMs?: unknown
  readonly amount?: unknown
}
type OperationOptions = {
  readonly consistency?: 'linearizable' | 'stale'
  readonly condition?: WriteCondition | undefined
  readonly ttlMs?: number | undefined
  readonly keepTtl?: boolean | undefined
}

export function operationOf<Op extends Operation['op']>(
  given: RawArguments & { readonly op: Op },
  options: OperationOptions,
): Extract<Operation, { readonly op: Op }>
export function operationOf(given: RawArguments, options: OperationOptions): Operation {
  const { op, key, value, ttlMs, amount = 1 } = given
  checkOptions(options, OPTIONS[op])
  if (typeof key !== 'string') throw new ArgumentError(`a key must be a string, not ${kindOf(key)}`)
  if (op === 'get') return { op, key, consistency: options.consistency ?? 'linearizable' }
  const condition = conditionOf(options.condition)
  switch (op) {
    case 'delete':
      return { op, key, condition }
    case 'touch':
      checkArgument('ttlMs', ttlMs, isTtl)
      return { op, key, ttlMs: Math.ceil(Number(ttlMs)), condition }
    case 'add':
      checkArgument('amount', amount, isWhole)
      return { op, key, amount: Number(amount), condition, ...expiryOf(options) }
    case 'put':
      return { op, key, value: copyValue(value), condition, ...expiryOf(options) }
    case 'puthash':
      return { op, key, value: copyValue(value), condition }
  }
}

function expiryOf({
  ttlMs,
  keepTtl,
}: OperationOptions): Pick<OperationOptions, 'ttlMs' | 'keepTtl'> | null {
  if (keepTtl !== true) return ttlMs === undefined ? null : { ttlMs: Math.ceil(ttlMs) }
  if (ttlMs !== undefined) throw new ArgumentError('ttlMs and keepTtl exclude each other')
  return { keepTtl }
}

/** Builds a compare-and-swap that requires version `expected`; null or 0 requires an absent key. */
export function casOf(given: RawArguments, expected: number | null, options: object): Operation {
  checkOptions(options, CAS_OPTIONS)
  const condition: WriteCondition = expected === null ? { ifAbsent: true } : { ifVersion: expected }
  return operationOf(given, { ...options, condition })
}

/** The member of each operation that is an argument rather than an option, besides the key. */
const ARGUMENTS: Readonly<Record<OperationName, string | null>> = {
  get: null,
  put: 'value',
  puthash: 'value',
  delete: null,
  touch: 'ttlMs',
  add: 'amount',
}

/**
 * Validates and copies one operation of a batch, whose options are members of the operation itself.
 * `timeoutMs` and `signal` are rejected, because they belong to the whole batch.
 */
export function operationOfBatch(given: Operation): Operation {
  if (!isObject(given))
    throw new ArgumentError(`an operation must be an object, not ${kindOf(given)}`)
  const { op } = given
  if (!OPERATION_NAMES.includes(op)) {
    throw new ArgumentError(`an operation's op must be ${quotedChoices(OPERATION_NAMES)}`)
  }
  const fields: Readonly<Record<string, unknown>> = given
  let options: OperationOptions = NO_OPTIONS
  for (const name of Object.keys(fields)) {
    if (name === 'op' || name === 'key' || name === ARGUMENTS[op]) continue
    if (op === 'add' && name === 'value')
      throw new ArgumentError('an add has an amount, not a value')
    if (CALL_OPTIONS.has(name)) throw new ArgumentError(`${name} is an option of the batch`)
    options = { ...options, [name]: fields[name] }
  }
  return operationOf(given, options)
}

function copyValue(value: unknown): Uint8Array | string {
  if (typeof value === 'string') return checkedText(value)
  const bytes = bytesOf(value)
  if (bytes === null) {
    throw new ArgumentError(`a value must be a string or a Uint8Array, not ${kindOf(value)}`)
  }
  checkLength(bytes.length)
  return Buffer.from(bytes)
}

/**
 * Returns a string value after checking its length and encoding. A lone surrogate is rejected: it
 * has no UTF-8 encoding, so a different value would be written.
 */
function checkedText(value: string): string {
  if (!value.isWellFormed()) throw rejection('bad-request', 'the value is not valid Unicode', null)
  if (value.length > VALUE_BYTES_MAX / 3) checkLength(Buffer.byteLength(value))
  return value
}

/**
 * The bytes of an ArrayBuffer or a view; null for any other value. `instanceof` is not enough,
 * because test runners have their own Uint8Array class.
 */
function bytesOf(value: unknown): Uint8Array | null {
  if (value instanceof Uint8Array) return value
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  }
  return types.isArrayBuffer(value) ? new Uint8Array(value) : null
}

/** Rejects an oversized value with the error that a node would return, without sending it. */
function checkLength(bytes: number): void {
  if (bytes <= VALUE_BYTES_MAX) return
  throw rejection(
    'too-large',
    `a value is limited to ${VALUE_BYTES_MAX} bytes; this one has ${bytes}`,
    413,
  )
}

function rejection(code: string, detail: string, status: number | null): ShardglassError {
  return new ShardglassError({ code, detail, outcome: 'not_applied', status })
}

function conditionOf(given: unknown): WriteCondition | undefined {
  if (given === undefined) return undefined
  const names = isObject(given) ? Object.keys(given) : []
  const [name = ''] = names
  const value = isObject(given) ? given[name] : undefined
  if (names.length === 1 && name === 'ifAbsent' && value === true) return { ifAbsent: true }
  if (names.length === 1 && name === 'ifPresent' && value === true) return { ifPresent: true }
  if (names.length === 1 && name === 'ifVersion' && isCount(value) === null) {
    // Responses report an absent key as version 0, so that version is accepted here too.
    return value === 0 ? { ifAbsent: true } : { ifVersion: Number(value) }
  }
  throw new ArgumentError(
    'a condition is one of { ifVersion: a whole number }, { ifAbsent: true }, { ifPresent: true }',
  )
}
