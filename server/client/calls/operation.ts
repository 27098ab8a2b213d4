// Encodes operations on keys as HTTP requests, singly or in a batch, and decodes the responses.

import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../../base/bytes.ts'
import { KEY_BYTES_MAX } from '../../base/limits.ts'
import { OPERATIONS } from '../../base/operations.ts'
import {
  type BatchResult,
  COMPACT_BATCH_TYPE,
  COMPACT_BATCH_WITH_TTL,
  readBatchResults,
  writeBatchOp,
} from '../../shardkv/wire/batch-form.ts'
import type { Exchange } from '../connection/connections.ts'
import { type Problem, problemOf, readProblem, ShardglassError } from '../problem.ts'

/** Matches half of a surrogate pair, which has no UTF-8 encoding. */
const LONE_SURROGATE = /\p{Surrogate}/u

/** What must hold for a write to be applied. Versions are those that reads and writes return. */
export type WriteCondition =
  { readonly ifVersion: number } | { readonly ifAbsent: true } | { readonly ifPresent: true }

/** One operation of `Clerk.batch`. */
export type Operation =
  | { readonly op: 'get'; readonly key: string; readonly consistency?: 'linearizable' | 'stale' }
  | {
      readonly op: 'put'
      readonly key: string
      readonly value: Uint8Array | string
      readonly condition?: WriteCondition | undefined
      /** The key expires after this long. If omitted, the key does not expire. */
      readonly ttlMs?: number | undefined
      /** Keeps the key's current expiry. Excludes `ttlMs`. */
      readonly keepTtl?: boolean | undefined
    }
  | {
      readonly op: 'puthash'
      readonly key: string
      readonly value: Uint8Array | string
      readonly condition?: WriteCondition | undefined
    }
  /** Sets the key to expire `ttlMs` from now. */
  | {
      readonly op: 'touch'
      readonly key: string
      readonly ttlMs: number
      readonly condition?: WriteCondition | undefined
    }
  /** Adds `amount` (default 1) to an integer counter. */
  | {
      readonly op: 'add'
      readonly key: string
      readonly amount?: number | undefined
      /** Applies only if the key has no expiry yet. */
      readonly ttlMs?: number | undefined
      readonly condition?: WriteCondition | undefined
    }
  | { readonly op: 'delete'; readonly key: string; readonly condition?: WriteCondition | undefined }

export type Result =
  /** The value of a get, the previous value of a puthash (empty if none), or the sum of an add. */
  | {
      readonly type: 'value'
      readonly value: Buffer
      readonly version: number
      /** Remaining TTL, for a get or add of a key that expires. */
      readonly ttlMs?: number
    }
  | { readonly type: 'written'; readonly version: number }
  | { readonly type: 'noSuchKey' }
  /**
   * The write's condition did not hold. `version` is the key's current version: 0 if the key is
   * absent, null if the server did not report it.
   */
  | { readonly type: 'conditionFailed'; readonly version: number | null }

/** The decoded response to one operation. */
export type KvAnswer =
  | Result
  | { readonly type: 'refused'; readonly status: number; readonly problem: Problem }
  | { readonly type: 'notUnderstood' }
  /** The operation must be resent by itself: its value did not fit into the batch response. */
  | { readonly type: 'alone' }

export function isResult(answer: { readonly type: string }): answer is Result {
  return RESULT_TYPES.has(answer.type)
}

const RESULT_TYPES = new Set(['written', 'value', 'noSuchKey', 'conditionFailed'])

/** The key's UTF-8 bytes, one per character, as hashing needs them. Throws on an invalid key. */
export function keyBytes(key: string): ByteString {
  if (isShortAscii(key)) return key
  const bytes = Buffer.from(key, 'utf8')
  const isRefused = bytes.length === 0 || bytes.length > KEY_BYTES_MAX || LONE_SURROGATE.test(key)
  if (!isRefused) return bytes.toString('latin1')
  const detail = `a key is 1–${KEY_BYTES_MAX} bytes of valid UTF-8; this one has ${bytes.length}`
  throw new ShardglassError({ code: 'bad-request', detail, outcome: 'not_applied' })
}

/**
 * Whether the key is ASCII and of valid length, as nearly all are. Such a key needs no encoding.
 */
function isShortAscii(key: string): boolean {
  if (key.length === 0 || key.length > KEY_BYTES_MAX) return false
  for (let index = 0; index < key.length; index++) if (key.charCodeAt(index) > 0x7f) return false
  return true
}

export function singleRequest(operation: Operation): Exchange {
  const { op } = operation
  const path = pathOf(operation)
  const headers = op === 'get' ? {} : conditionHeaders(operation.condition)
  const { method, operand } = OPERATIONS[op]
  if (operand === 'none') return { method, path, headers }
  const typed = { ...headers, 'content-type': 'application/octet-stream' }
  const body = operandOf(operation) ?? ''
  return { method, path, headers: typed, body }
}

/** The value of a put or puthash, or the amount of an add. */
function operandOf(operation: Operation): Uint8Array | string | null {
  if (operation.op === 'add') return String(operation.amount ?? 1)
  return 'value' in operation ? operation.value : null
}

/** Whether the operation can go into a batch, which supports only conditions on the version. */
export function isBatchable(operation: Operation): boolean {
  const { op } = operation
  if (op === 'get') return operation.consistency !== 'stale'
  const { condition } = operation
  if (condition === undefined) return true
  if ('ifAbsent' in condition) return op === 'put'
  if (!OPERATIONS[op].takesBatchVersion || !('ifVersion' in condition)) return false
  return Number.isSafeInteger(condition.ifVersion) && condition.ifVersion > 0
}

/** An operation with its key's bytes. */
export type Keyed = { readonly operation: Operation; readonly key: ByteString }

/** Encodes operations as one batch request. `bytes` is their approximate encoded size. */
export function batchRequest(operations: readonly Keyed[], bytes: number): Exchange {
  const writer = new ByteWriter(bytes).uint(operations.length)
  for (const { operation, key } of operations) {
    const { op } = operation
    const value = operandOf(operation)
    const ttlMs = 'ttlMs' in operation ? (operation.ttlMs ?? 0) : 0
    const condition = op === 'get' ? undefined : operation.condition
    const version = condition === undefined ? null : batchVersion(condition)
    const keepTtl = op === 'put' && operation.keepTtl === true
    writeBatchOp(writer, { op, key, value, version, ttlMs, keepTtl })
  }
  const headers = { 'content-type': COMPACT_BATCH_TYPE, accept: COMPACT_BATCH_WITH_TTL }
  return { method: 'POST', path: '/v1/batch', headers, body: writer.done() }
}

/** The version that encodes a condition in a batch, where 0 stands for an absent key. */
function batchVersion(condition: WriteCondition): number {
  return 'ifVersion' in condition ? condition.ifVersion : 0
}

type HttpAnswer = {
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

export function singleAnswer(operation: Operation, answer: HttpAnswer): KvAnswer {
  const { status, headers, body } = answer
  if (status === 200 || status === 204) {
    // A deleted key has no version any more. A 200 without one is a proxy's own page.
    const isDeleted = operation.op === 'delete' && status === 204
    const version = parseVersion(headers.etag) ?? (isDeleted ? 0 : null)
    if (version === null) return { type: 'notUnderstood' }
    const ttl = headers['shardglass-ttl']
    if (ttl === undefined || (operation.op !== 'get' && operation.op !== 'add'))
      return resultOf(operation, version, body)
    return { type: 'value', value: body, version, ttlMs: Math.round(Number(ttl) * 1000) }
  }
  return refusalOf(status, readProblem(status, body), parseVersion(headers.etag))
}

/** One outcome for each of `count` operations; empty if the body is malformed. */
export function batchAnswers(body: Buffer, count: number): readonly KvAnswer[] {
  try {
    const results = readBatchResults(new ByteReader(body))
    return results.length === count ? results.map(answerOf) : []
  } catch (error) {
    if (error instanceof DecodeError) return []
    throw error
  }
}

function answerOf(result: BatchResult<Buffer>): KvAnswer {
  switch (result.type) {
    case 'written':
      return result
    case 'value': {
      const { type, version, ttlMs } = result
      // Copy the value, so that keeping it does not retain the whole response buffer.
      const value = Buffer.from(result.value)
      return ttlMs === undefined ? { type, value, version } : { type, value, version, ttlMs }
    }
    case 'valueOmitted':
      return { type: 'alone' }
    case 'problem': {
      const { status, members } = result
      // A 413 means that the batch's other values have used up the response's size limit.
      return status === 413
        ? { type: 'alone' }
        : refusalOf(status, problemOf(status, members), null)
    }
  }
}

function refusalOf(status: number, problem: Problem, version: number | null): KvAnswer {
  if (status === 404 && problem.code === 'no-such-key') {
    return { type: 'noSuchKey' }
  }
  if (status === 412) {
    const known = problem.version ?? version
    return { type: 'conditionFailed', version: known }
  }
  return { type: 'refused', status, problem }
}

function resultOf(operation: Operation, version: number, value: Buffer): Result {
  const hasValue = OPERATIONS[operation.op].returns !== 'nothing'
  return hasValue ? { type: 'value', value, version } : { type: 'written', version }
}

/**
 * The path and query of a single operation. A key with dots or slashes goes into the query, because
 * proxies may normalize path segments.
 */
function pathOf(operation: Operation): string {
  const { op } = operation
  const route = OPERATIONS[op].path
  const key = encodeURIComponent(operation.key)
  const isPlain = !key.includes('.') && !key.includes('%2F')
  const query = isPlain ? [] : [`key=${key}`]
  if (op === 'get' && operation.consistency === 'stale') query.push('consistency=stale')
  if ('ttlMs' in operation && operation.ttlMs !== undefined) {
    query.push(`ttl=${operation.ttlMs / 1000}s`)
  }
  if (op === 'put' && operation.keepTtl === true) query.push('keepTtl=true')
  const path = isPlain ? `${route}/${key}` : route
  return query.length === 0 ? path : `${path}?${query.join('&')}`
}

function conditionHeaders(condition: WriteCondition | undefined): Record<string, string> {
  if (condition === undefined) return {}
  if ('ifAbsent' in condition) return { 'if-none-match': '*' }
  if ('ifPresent' in condition) return { 'if-match': '*' }
  return { 'if-match': `"${condition.ifVersion}"` }
}

function parseVersion(etag: string | string[] | undefined): number | null {
  const match = typeof etag === 'string' ? /^"(\d+)"$/.exec(etag) : null
  return match === null ? null : Number(match[1])
}
