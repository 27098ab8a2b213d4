// Decodes a single-key write from its request: the body, and the expiry from `?ttl=`,
// `Shardglass-TTL` or `?keepTtl=`.

import { ambiguityOf, microsIn, SECOND } from '../../base/duration.ts'
import { TTL_MS_MAX, VALUE_BYTES_MAX } from '../../base/limits.ts'
import { OPERATIONS } from '../../base/operations.ts'
import type { Expiry, Write } from '../../shardkv/kv/operation.ts'
import type { Exchange } from '../exchange.ts'
import { type Problem, problem } from '../gate/problem.ts'

const NUMBER_BYTES_MAX = 64
const NUMBER = /^[+-]?\d{1,16}$/

const OPERAND_BYTES_MAX = { none: 0, integer: NUMBER_BYTES_MAX, bytes: VALUE_BYTES_MAX } as const

export function bodyBytesOf(op: Write['op']): number {
  return OPERAND_BYTES_MAX[OPERATIONS[op].operand]
}

const NO_EXPIRY: Expiry = {}

export function expiryOf(exchange: Exchange, op: Write['op']): Expiry | Problem {
  const ttlMs = ttlMsOf(exchange, op)
  if (typeof ttlMs !== 'number') return ttlMs
  const keepTtl = exchange.query.get('keepTtl') ?? 'false'
  if (keepTtl === 'false') return ttlMs === 0 ? NO_EXPIRY : { ttlMs }
  if (keepTtl !== 'true') return problem('bad-request', 'keepTtl must be true or false')
  if (ttlMs > 0) return problem('bad-request', 'ttl and keepTtl exclude each other')
  return { keepTtl: true }
}

/** Parses seconds, or a duration such as `30min`. Returns 0 if the request has no TTL. */
function ttlMsOf(exchange: Exchange, op: Write['op']): number | Problem {
  const header = exchange.header('shardglass-ttl')
  const text = exchange.query.get('ttl') ?? header
  if (text === undefined) return 0
  if (header !== undefined && header !== text) {
    return problem('bad-request', 'give ?ttl= or Shardglass-TTL, not both')
  }
  if (OPERATIONS[op].ttl === 'none') {
    return problem('bad-request', `${op} takes no Shardglass-TTL`)
  }
  const ttlMs = Math.ceil((microsIn(text, SECOND) ?? 0) / 1000)
  if (ttlMs > 0 && ttlMs <= TTL_MS_MAX) return ttlMs
  const detail = 'ttl must be seconds, or a duration such as 30min or 7days, up to ten years'
  return problem('bad-request', ambiguityOf(text) ?? detail)
}

export function writeOf(op: Write['op'], body: Buffer, expiry: Expiry): Write | Problem {
  switch (op) {
    case 'delete':
      return { op }
    case 'touch':
      if (expiry.ttlMs === undefined) return problem('bad-request', 'touch needs ?ttl=')
      return { op, ttlMs: expiry.ttlMs }
    case 'put':
      return expiry === NO_EXPIRY ? { op, value: body } : { op, value: body, ...expiry }
    case 'puthash':
      return { op, value: body }
    case 'add':
      return addOf(body.toString('latin1').trim(), expiry)
  }
}

function addOf(text: string, expiry: Expiry): Write | Problem {
  const amount = text === '' ? 1 : Number(text)
  const isWhole = text === '' || (NUMBER.test(text) && Number.isSafeInteger(amount))
  if (isWhole) return { op: 'add', value: Buffer.from(String(amount)), ...expiry }
  return problem('bad-request', 'the body must be a whole number, such as 1 or -5')
}
