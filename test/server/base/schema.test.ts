import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { lenient, openOneOf, orElse, withDefault } from '../../../server/base/lenient-schema.ts'
import {
  described,
  flag,
  list,
  mapping,
  nullable,
  object,
  oneOf,
  optional,
  uint,
  union,
  variant,
} from '../../../server/base/schema.ts'
import { fromJson } from '../../../server/shardmaster/config/schema.ts'

const test = suite('schema')

const item = union('type', { one: variant({ count: described(orElse(uint, 7), 'how many') }) })
const report = object({
  items: list(item, 1),
  role: openOneOf('leader'),
  state: nullable(oneOf('on')),
  isNew: optional(flag),
})
const one = { type: 'one', count: 1 }
const valid = { items: [one], role: 'leader', state: null }

test('a lenient reading takes what an exact one refuses', () => {
  const cases = [
    [{ items: [{ type: 'one' }] }, { items: [{ ...one, count: 7 }] }],
    [{ items: [{ ...one, count: 'many' }] }, { items: [{ ...one, count: 7 }] }],
    [{ items: [{ ...one, count: -0.5 }] }],
    [{ items: [one, one] }],
    [{ role: 'witness' }],
  ]
  for (const [sent, read = sent] of cases) {
    assert.equal(lenient(report)({ ...valid, ...sent }), { ...valid, ...read })
    assert.throws(() => fromJson(report, structuredClone({ ...valid, ...sent })))
  }
})

test('a lenient reading refuses a field that has no fallback', () => {
  for (const sent of [{ items: undefined }, { role: 1 }, { state: 'off' }, { isNew: 1 }]) {
    assert.is(lenient(report)({ ...valid, ...sent }), null)
  }
})

test('a lenient reading skips unknown fields, and leaves them in its input', () => {
  const sent = () => ({ ...valid, items: [{ ...one, later: 1 }], later: 2 })
  const json = sent()
  assert.equal(lenient(report)(json), valid)
  assert.equal(json, sent())
})

test('the fallbacks and defaults in the values of a mapping are used', () => {
  const counts = object({ count: withDefault(uint, 7) })
  assert.equal(lenient(mapping(/^/, counts))({ a: {} }), { a: { count: 7 } })
  assert.equal(counts.json.required, [])
})

test('the JSON Schema requires a field with a fallback, and has no upper bounds', () => {
  const count = { type: 'integer', minimum: 0, description: 'how many' }
  const properties = { type: { type: 'string', enum: ['one'] }, count }
  assert.equal(report.json, {
    type: 'object',
    required: ['items', 'role', 'state'],
    properties: {
      items: { type: 'array', items: { type: 'object', required: ['type'], properties } },
      role: { type: 'string', enum: ['leader'] },
      state: { type: ['string', 'null'], enum: ['on', null] },
      isNew: { type: 'boolean' },
    },
  })
})

test.run()
