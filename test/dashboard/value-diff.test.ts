import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { DIFF_BYTES_MAX, diffOf } from '../../dashboard/model/value-diff.ts'
import * as fc from '../support/property.ts'

const test = suite('diff of two values')
const diff = (before, after) =>
  diffOf(Buffer.from(before, 'latin1'), Buffer.from(after, 'latin1'))?.map(
    ({ mark, text }) => mark + text,
  )

test('JSON is compared member by member, with two lines of context', () => {
  const json = value => JSON.stringify({ a: 1, b: 2, c: value, d: 4, e: 5 })
  const lines = ['   "a": 1,', '   "b": 2,', '-  "c": 3,', '+  "c": 9,', '   "d": 4,', '   "e": 5']
  assert.deepEqual(diff(json(3), json(9)), ['…', ...lines, '…'])
  assert.deepEqual(diff('{"a":1}', '{ "a": 1 }'), [])
})

test('protobuf is compared field by field, although a field has grown', () => {
  assert.deepEqual(diff('\n\x05nginx\x12\x041.27\xff\\', '\n\x05nginx\x12\x061.28.1\xff\\'), [
    ' \\x0a\\x05nginx',
    '-\\x12\\x041.27',
    '+\\x12\\x061.28.1',
    ' \\xff\\x5c',
  ])
})

test('a diff of short texts has all lines of both, in their order', async () => {
  const text = fc.array(fc.constantFrom('a', 'b', ''), { minLength: 1, maxLength: 3 })
  const isFaithful = (before, after) => {
    const lines = diff(before.join('\n'), after.join('\n'))
    const without = mark => lines.filter(line => line[0] !== mark).map(line => line.slice(1))
    if (before.join() === after.join()) assert.deepEqual(lines, [])
    else assert.deepEqual([without('+'), without('-')], [before, after])
  }
  await fc.assert(fc.property(text, text, isFaithful), { numRuns: 1_000 })
})

test('two edits far apart in a long value are two edits', () => {
  const middle = Array.from({ length: 5_000 }, (_, line) => line).join('\n')
  const changed = diff(`a\n${middle}\nb`, `c\n${middle}\nd`).filter(line => /^[-+]/.test(line))
  assert.deepEqual(changed, ['-a', '+c', '-b', '+d'])
})

test('long lines, many differences and large values are bounded', () => {
  const long = 'x'.repeat(30_000)
  assert.deepEqual(diff(`${long}a`, `${long}b`).slice(-2), ['-a', '+b'])
  const many = diff('a\n'.repeat(60_000), 'b\n'.repeat(60_000))
  assert.deepEqual([many.length, many.at(-1)], [101, '…further differences are not shown'])
  assert.equal(diff('', 'x'.repeat(DIFF_BYTES_MAX + 1)), undefined)
})

test.run()
