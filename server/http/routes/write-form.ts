// Writes as a request says them: by its body, and a life by `?ttl=` or `Shardglass-TTL`.

import { microsIn, SECOND } from '../../base/duration.ts'
import { TTL_MS_MAX, VALUE_BYTES_MAX } from '../../base/limits.ts'
import type { Write } from '../../shardkv/operation.ts'
import type { Exchange } from '../exchange.ts'
import { type Problem, problem } from '../gate/problem.ts'

const NUMBER_BYTES_MAX = 64
const NUMBER = /^[+-]?\d{1,16}$/

export function bodyBytesOf(op: Write['op']): number {
  if (op === 'delete' || op === 'touch') return 0
  return op === 'add' ? NUMBER_BYTES_MAX : VALUE_BYTES_MAX
}

/** Seconds, or a duration such as `30min`; 0: nothing is said. */
export function ttlMsOf(exchange: Exchange, op: Write['op']): number | Problem {
  const header = exchange.header('shardglass-ttl')
  const text = exchange.query.get('ttl') ?? header
  if (text === undefined) return 0
  if (header !== undefined && header !== text) {
    return problem('bad-request', 'give ?ttl= or Shardglass-TTL, not both')
  }
  if (op !== 'put' && op !== 'touch') return problem('bad-request', `${op} takes no Shardglass-TTL`)
  const ttlMs = Math.ceil((microsIn(text, SECOND) ?? 0) / 1000)
  if (ttlMs > 0 && ttlMs <= TTL_MS_MAX) return ttlMs
  const detail = 'ttl must be seconds, or a duration such as 30min or 7days, up to ten years'
  return problem('bad-request', detail)
}

export function writeOf(op: Write['op'], body: Buffer, ttlMs: number): Write | Problem {
  switch (op) {
    case 'delete':
      return { op }
    case 'touch':
      return ttlMs > 0 ? { op, ttlMs } : problem('bad-request', 'say with ?ttl= how long it lives')
    case 'put':
      return ttlMs > 0 ? { op, value: body, ttlMs } : { op, value: body }
    case 'puthash':
      return { op, value: body }
    case 'add':
      return addOf(body.toString('latin1').trim())
  }
}

function addOf(text: string): Write | Problem {
  const amount = text === '' ? 1 : Number(text)
  const isWhole = text === '' || (NUMBER.test(text) && Number.isSafeInteger(amount))
  if (isWhole) return { op: 'add', value: Buffer.from(String(amount)) }
  return problem('bad-request', 'the body is to be a whole number, such as 1 or -5')
}
