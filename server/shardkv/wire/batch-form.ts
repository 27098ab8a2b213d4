// The compact binary encoding of `/v1/batch` requests and responses, built from the primitives of
// base/bytes.ts. An operation is its kind byte and its key, followed by whichever of expected
// version, value and TTL it has.

import { type ByteReader, type ByteString, ByteWriter, DecodeError } from '../../base/bytes.ts'
import { BATCH_REQUEST_OPS_MAX, TTL_MS_MAX } from '../../base/limits.ts'
import { namesByCode, OPERATIONS, type OperationName } from '../../base/operations.ts'
import type { Condition, Write } from '../kv/operation.ts'

export const COMPACT_BATCH_TYPE = 'application/vnd.shardglass.batch'
/** The media type by which a client states in `Accept` that it can read results with a TTL. */
export const COMPACT_BATCH_WITH_TTL = `${COMPACT_BATCH_TYPE};ttl=true`

const OPS = namesByCode('batchCode')

/** A flag in the kind byte: the operation has an expected version. */
const IS_CONDITIONAL = 8
/** A flag in the kind byte: the operation ends with a TTL in ms. */
const HAS_TTL = 16
/** A flag in the kind byte: the put keeps the key's expiry. */
const KEEPS_TTL = 32
const NO_CONDITION: Condition = { type: 'none' }

/**
 * An operation to encode. `value`: the operand, or null if there is none. `version`: the expected
 * version; 0 if the key must be absent, null if there is no condition.
 */
export type BatchOpInput = {
  readonly op: OperationName
  readonly key: ByteString
  readonly value: Uint8Array | string | null
  readonly version: number | null
  readonly ttlMs?: number
  readonly keepTtl?: boolean
}

/** A decoded operation; `write` is null for a read. */
export type BatchOp<Name extends string = OperationName> = {
  readonly name: Name
  readonly key: ByteString
  readonly write: Write | null
  readonly condition: Condition
}

export function writeBatchOp(
  writer: ByteWriter,
  { op, key, value, version, ttlMs = 0, keepTtl = false }: BatchOpInput,
): void {
  const more = (version === null ? 0 : IS_CONDITIONAL) + (ttlMs === 0 ? 0 : HAS_TTL)
  writer.u8(OPERATIONS[op].batchCode + more + (keepTtl ? KEEPS_TTL : 0)).byteString(key)
  if (version !== null) writer.uint(version)
  if (typeof value === 'string') writer.text(value)
  else if (value !== null) writer.bytes(value)
  if (ttlMs > 0) writer.uint(ttlMs)
}

/**
 * Decodes a request, or throws DecodeError. Values are views of the message; keys are unchecked.
 */
export function readBatchOps(reader: ByteReader): readonly BatchOp[] {
  const ops: BatchOp[] = []
  let left = reader.uint()
  if (left < 1 || left > BATCH_REQUEST_OPS_MAX) throw new DecodeError('number of operations')
  for (; left > 0; left--) ops.push(readBatchOp(reader))
  reader.end()
  return ops
}

function readBatchOp(reader: ByteReader): BatchOp {
  const kind = reader.u8()
  const name = OPS[kind % IS_CONDITIONAL]
  if (name === undefined || kind >= KEEPS_TTL + HAS_TTL) throw new DecodeError('operation')
  const key = reader.byteString()
  const isConditional = kind % HAS_TTL >= IS_CONDITIONAL
  const condition = isConditional ? conditionOf(name, reader.uint()) : NO_CONDITION
  const write = readWrite(reader, name, kind % KEEPS_TTL >= HAS_TTL)
  if (kind < KEEPS_TTL) return { name, key, write, condition }
  if (write?.op !== 'put') throw new DecodeError('only a put can keep the TTL')
  return { name, key, write: { ...write, keepTtl: true }, condition }
}

function readWrite(reader: ByteReader, name: OperationName, hasTtl: boolean): Write | null {
  if (OPERATIONS[name].ttl === (hasTtl ? 'none' : 'required')) throw new DecodeError('TTL')
  switch (name) {
    case 'get':
      return null
    case 'delete':
      return { op: name }
    case 'touch':
      return { op: name, ttlMs: readTtl(reader) }
    case 'put': {
      const value = reader.bytes()
      return hasTtl ? { op: name, value, ttlMs: readTtl(reader) } : { op: name, value }
    }
    case 'add': {
      const value = reader.bytes()
      const digits = value.toString('latin1')
      const isInteger = /^-?\d{1,16}$/.test(digits) && Number.isSafeInteger(Number(digits))
      if (!isInteger) throw new DecodeError('whole number')
      return hasTtl ? { op: name, value, ttlMs: readTtl(reader) } : { op: name, value }
    }
    case 'puthash':
      return { op: name, value: reader.bytes() }
  }
}

function readTtl(reader: ByteReader): number {
  const ttlMs = reader.uint()
  if (ttlMs < 1 || ttlMs > TTL_MS_MAX) throw new DecodeError('TTL')
  return ttlMs
}

function conditionOf(name: OperationName, version: number): Condition {
  if (!OPERATIONS[name].takesBatchVersion) throw new DecodeError('condition')
  return version === 0 ? { type: 'ifAbsent' } : { type: 'ifVersion', version }
}

/**
 * The result of one operation. `value`: what a get read, an add's sum, or puthash's previous value.
 */
export type BatchResult<Bytes extends Uint8Array = Uint8Array> =
  | { readonly type: 'written'; readonly version: number; readonly slot: number }
  | {
      readonly type: 'value'
      readonly version: number
      readonly slot: number
      readonly value: Bytes
      /** Remaining TTL, for a get of a key that expires. */
      readonly ttlMs?: number | undefined
    }
  /** The operation ran, but its value did not fit into the response. */
  | { readonly type: 'valueOmitted'; readonly version: number; readonly slot: number }
  /** The HTTP status, and the members of the problem document. */
  | { readonly type: 'problem'; readonly status: number; readonly members: unknown }

const RESULTS = ['written', 'value', 'valueOmitted', 'problem', 'valueWithTtl'] as const

export function encodeBatchResults(results: readonly BatchResult[], hasTtls = false): Uint8Array {
  const writer = new ByteWriter().uint(results.length)
  for (const result of results) {
    const ttlMs = hasTtls && result.type === 'value' ? result.ttlMs : undefined
    writer.u8(RESULTS.indexOf(ttlMs === undefined ? result.type : 'valueWithTtl'))
    if (result.type === 'problem') writer.uint(result.status).json(result.members)
    else writer.uint(result.version).uint(result.slot)
    if (result.type === 'value') writer.bytes(result.value)
    if (ttlMs !== undefined) writer.uint(ttlMs)
  }
  return writer.done()
}

/** Decodes a response, or throws DecodeError. Values are views of the message. */
export function readBatchResults(reader: ByteReader): readonly BatchResult<Buffer>[] {
  const results: BatchResult<Buffer>[] = []
  for (let left = reader.uint(); left > 0; left--) results.push(readBatchResult(reader))
  reader.end()
  return results
}

function readBatchResult(reader: ByteReader): BatchResult<Buffer> {
  const type = RESULTS[reader.u8()]
  if (type === undefined) throw new DecodeError('result')
  if (type === 'problem') return { type, status: reader.uint(), members: reader.json() }
  const version = reader.uint()
  const slot = reader.uint()
  if (type === 'valueWithTtl') {
    return { type: 'value', version, slot, value: reader.bytes(), ttlMs: reader.uint() }
  }
  return type === 'value' ? { type, version, slot, value: reader.bytes() } : { type, version, slot }
}
