// Operations in the JSON bodies of `/v1/batch` and `/v1/atomic`. Both routes use these schemas, so
// an option means the same in either.

import * as z from 'zod'
import { KEY_BYTES_MAX, TTL_MS_MAX } from '../../base/limits.ts'
import type { TransactionalName, WriteName } from '../../base/operations.ts'
import type { Condition, Expiry, Write } from '../../shardkv/kv/operation.ts'
import type { Exchange } from '../exchange.ts'
import { NO_CONDITION } from '../gate/headers.ts'
import { type Problem, problem } from '../gate/problem.ts'

/** A lone surrogate has no UTF-8 encoding: two different keys could encode to the same bytes. */
const LONE_SURROGATE = /\p{Surrogate}/u
const text = z.string().refine(value => !LONE_SURROGATE.test(value), 'is not valid Unicode')
const key = text
  .refine(value => value.length > 0, 'is empty')
  .refine(value => Buffer.byteLength(value) <= KEY_BYTES_MAX, `exceeds ${KEY_BYTES_MAX} bytes`)
const value = z.union([text, z.strictObject({ base64: z.base64() })])
const version = z.int().min(0).describe('the version that the key must have; 0: it must be absent')
const seconds = z
  .number()
  .positive()
  .max(TTL_MS_MAX / 1000)
  .describe('TTL in seconds')
const ttl = seconds.optional()
const keepTtl = z.boolean().optional().describe("keep the key's current expiry; excludes ttl")
const conditions = {
  version: version.optional(),
  ifPresent: z.literal(true).optional().describe('the key must exist'),
}

type Options = {
  readonly version?: number | undefined
  readonly ifPresent?: true | undefined
  readonly ttl?: number | undefined
  readonly keepTtl?: boolean | undefined
}

const compatible = z.superRefine<Options>((options, context) => {
  if (options.version !== undefined && options.ifPresent) {
    context.addIssue('version and ifPresent exclude each other')
  }
  if (options.ttl !== undefined && options.keepTtl) {
    context.addIssue('ttl and keepTtl exclude each other')
  }
})

const GET = z.strictObject({ op: z.literal('get'), key })
const PUT = z.strictObject({ op: z.literal('put'), key, value, ttl, keepTtl, ...conditions })
const DELETE = z.strictObject({ op: z.literal('delete'), key, ...conditions })
const TOUCH = z.strictObject({ op: z.literal('touch'), key, ttl: seconds, ...conditions })
const ADD = z.strictObject({
  op: z.literal('add'),
  key,
  amount: z.int().default(1),
  ttl,
  ...conditions,
})

export const VERSIONED_KEY = z.strictObject({ key, version })

const ATOMIC_WRITES = {
  put: PUT,
  delete: DELETE,
  touch: TOUCH,
  add: ADD,
} satisfies Record<TransactionalName, z.ZodObject>

export const ATOMIC_OPERATION = z.discriminatedUnion('op', [
  GET,
  ...Object.values(ATOMIC_WRITES).map(write => write.check(compatible)),
])

const BATCH_WRITES = {
  put: PUT.check(compatible),
  puthash: z
    .strictObject({ op: z.literal('puthash'), key, value, ...conditions })
    .check(compatible),
  delete: DELETE.check(compatible),
  cas: z
    .strictObject({ op: z.literal('cas'), key, value, version, ttl, keepTtl })
    .check(compatible),
  touch: TOUCH.check(compatible),
  add: ADD.check(compatible),
} satisfies Record<WriteName | 'cas', z.ZodObject>

export const BATCH_OPERATION = z.discriminatedUnion('op', [GET, ...Object.values(BATCH_WRITES)])

export type JsonOperation = z.output<typeof BATCH_OPERATION>

export function writeOf(given: Exclude<JsonOperation, { op: 'get' }>): Write {
  switch (given.op) {
    case 'delete':
      return { op: 'delete' }
    case 'touch':
      return { op: 'touch', ttlMs: millisecondsOf(given.ttl) }
    case 'puthash':
      return { op: 'puthash', value: decoded(given.value) }
    case 'add':
      return { op: 'add', value: Buffer.from(String(given.amount)), ...expiryOf(given) }
    case 'put':
    case 'cas':
      return { op: 'put', value: decoded(given.value), ...expiryOf(given) }
  }
}

function expiryOf(given: Options): Expiry {
  if (given.keepTtl) return { keepTtl: true }
  return given.ttl === undefined ? {} : { ttlMs: millisecondsOf(given.ttl) }
}

/**
 * Converts a TTL to ms. The rounding must never change: the result is part of the request's
 * fingerprint, which must match when a retry goes to a node of another release.
 */
function millisecondsOf(ttlSeconds: number): number {
  return Math.ceil(ttlSeconds * 1000)
}

function decoded(given: z.output<typeof value>): Buffer {
  return typeof given === 'string'
    ? Buffer.from(given, 'utf8')
    : Buffer.from(given.base64, 'base64')
}

export function conditionFor(given: Options): Condition {
  if (given.ifPresent) return { type: 'ifPresent' }
  if (given.version === undefined) return NO_CONDITION
  return given.version === 0 ? { type: 'ifAbsent' } : { type: 'ifVersion', version: given.version }
}

/** Headers of single-key writes, and the member of an operation that replaces each. */
const SINGLE_KEY_HEADERS = [
  ['If-Match', '"version"'],
  ['If-None-Match', '"version": 0'],
  ['Shardglass-TTL', '"ttl"'],
] as const

/**
 * Rejects a header that applies only to single-key writes, since ignoring it would write
 * unconditionally or without expiry. Returns null if there is no such header.
 */
export function singleKeyHeaderProblem(exchange: Exchange): Problem | null {
  for (const [name, member] of SINGLE_KEY_HEADERS) {
    if (exchange.header(name.toLowerCase()) === undefined) continue
    return problem('bad-request', `${name} applies to a single key: give each operation ${member}`)
  }
  return null
}
