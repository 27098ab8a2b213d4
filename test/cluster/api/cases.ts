// Operations with their options and boundary values, and a model of what each must do on any path.

import { fnv1aBytes } from '../../../server/base/bytes.ts'
import { TTL_MS_MAX, VALUE_BYTES_MAX } from '../../../server/base/limits.ts'
import * as fc from '../../support/property.ts'

const HOUR = 3_600_000
const { MAX_SAFE_INTEGER } = Number

export type Stored = { readonly value: Buffer; readonly ttlMs?: number } | null
export type Op = 'get' | 'put' | 'puthash' | 'delete' | 'touch' | 'add'
export type Outcome = 'done' | 'absent' | 'unmet' | 'conflict' | 'refused'

export type Case = {
  readonly op: Op
  /** End of the key, or its length in bytes. */
  readonly name: string | number
  readonly before: Stored
  readonly value?: Buffer
  readonly amount?: number
  readonly condition?: 'absent' | 'present' | 'current' | 'other' | 'zero' | 'negative'
  readonly ttlMs?: number
  readonly keepTtl?: boolean
  /** An option that does not exist. */
  readonly typo?: true
}

export const OPS: readonly Op[] = ['get', 'put', 'puthash', 'delete', 'touch', 'add']
const bytes = (text: string | number) => Buffer.from(String(text))

/** The first value of each is the plain one. */
const VALID = {
  name: ['k', 'a b+c%2F?#&=', '/../é😀', 1_024],
  before: [
    { value: bytes(41), ttlMs: 5 * HOUR },
    null,
    { value: bytes(-7) },
    { value: bytes('text') },
    { value: bytes(MAX_SAFE_INTEGER) },
  ],
  value: [bytes('v'), bytes(''), bytes('"é"\r\n'), Buffer.of(0, 0xff)],
  amount: [1, 0, -5, MAX_SAFE_INTEGER, -MAX_SAFE_INTEGER],
  condition: [undefined, 'absent', 'present', 'current', 'other', 'zero'],
  ttlMs: [undefined, HOUR + 0.5, 999_999_999, 1e9, TTL_MS_MAX],
  keepTtl: [undefined, false, true],
  typo: [undefined],
}

/** Invalid or slow: each is tried with every operation, but not in combinations. */
const EXTREME = {
  name: [1_025],
  value: [Buffer.alloc(VALUE_BYTES_MAX, 'x'), Buffer.alloc(VALUE_BYTES_MAX + 1, 'x')],
  amount: [1.5, MAX_SAFE_INTEGER + 1],
  condition: ['negative'],
  ttlMs: [0.5, 0, -1, TTL_MS_MAX + 1],
  typo: [true],
}

const WRITE = ['name', 'before', 'condition']
const ACCEPTED: Record<Op, readonly string[]> = {
  get: ['name', 'before'],
  put: [...WRITE, 'value', 'ttlMs', 'keepTtl'],
  puthash: [...WRITE, 'value'],
  delete: WRITE,
  touch: [...WRITE, 'ttlMs'],
  add: [...WRITE, 'amount', 'ttlMs'],
}

/** The plain operation with one thing changed at a time, options of other operations included. */
export function tableOf(op: Op): readonly Case[] {
  const firsts = Object.fromEntries(ACCEPTED[op].map(field => [field, VALID[field][0]]))
  const plain = { op, ...firsts, ...(op === 'touch' && { ttlMs: HOUR }) }
  const varied = [...ACCEPTED[op], 'typo'].flatMap(field =>
    [...VALID[field].slice(1), ...(EXTREME[field] ?? [])].map(value => ({ [field]: value })),
  )
  const expiries = [{ ttlMs: HOUR }, { keepTtl: true }, { ttlMs: HOUR, keepTtl: true }]
  return [{}, ...varied, ...expiries].map(change => ({ ...plain, ...change }))
}

export const COMBINATIONS: fc.Arbitrary<Case> = fc.oneof(
  ...[...OPS.slice(1), 'put', 'add'].map(op => {
    const fields = ACCEPTED[op].map(field => [field, fc.constantFrom(...VALID[field])])
    return fc.record({ op: fc.constant(op), ...Object.fromEntries(fields) })
  }),
)

type Expected = { readonly outcome: Outcome; readonly after: Stored; readonly returned?: Buffer }

export function expectedOf(given: Case): Expected {
  const { op, before, value, ttlMs } = given
  const unchanged = (outcome: Outcome) => ({ outcome, after: before })
  if (!isValid(given)) return unchanged('refused')
  if (!isMet(given)) return unchanged('unmet')
  if (before === null && ['get', 'delete', 'touch'].includes(op)) return unchanged('absent')
  const done = (after: Stored, returned?: Buffer) => ({ outcome: 'done', after, returned })
  const old = before?.value ?? bytes('')
  switch (op) {
    case 'get':
      return done(before, old)
    case 'delete':
      return done(null)
    case 'touch':
      return done({ value: old, ttlMs })
    case 'put':
      return done({ value, ttlMs: given.keepTtl ? before?.ttlMs : ttlMs })
    case 'puthash':
      return done({ value: bytes(fnv1aBytes(Buffer.concat([old, value]))) }, old)
    case 'add': {
      const sum = Number(String(old)) + given.amount
      if (!Number.isSafeInteger(sum)) return unchanged('conflict')
      return done({ value: bytes(sum), ttlMs: before?.ttlMs ?? ttlMs }, bytes(sum))
    }
  }
}

function isValid({ op, ...given }: Case): boolean {
  const { name, value, amount = 1, condition, ttlMs, keepTtl } = given
  const used = Object.keys(given).filter(field => given[field] !== undefined)
  if (!used.every(field => ACCEPTED[op].includes(field))) return false
  if (name === 1_025 || value?.length > VALUE_BYTES_MAX) return false
  if (!Number.isSafeInteger(amount) || condition === 'negative') return false
  return ttlMs === undefined ? op !== 'touch' : ttlMs > 0 && ttlMs <= TTL_MS_MAX && !keepTtl
}

function isMet({ condition, before }: Case): boolean {
  if (condition === 'absent' || condition === 'zero') return before === null
  return condition === 'present' ? before !== null : condition !== 'other'
}
