import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { formatJson, JSON_DEPTH_MAX } from '../../dashboard/model/json-format.ts'

const test = suite('JSON values on the Keys page')
const shown = (text: string) =>
  formatJson(text)
    .tokens.map(token => token.text)
    .join('')
const nested = (depth: number) => `${'['.repeat(depth)}1${']'.repeat(depth)}`

test('the layout is that of JSON.stringify', () => {
  const value = { a: [1, { b: null }, [], {}], 'c":,': '{"\\', d: ' \u2028: ', e: [[true]] }
  for (const space of [0, '\t'])
    assert.is(shown(JSON.stringify(value, null, space)), JSON.stringify(value, null, 2))
})

test('digits, escapes and repeated members stay as they are stored', () => {
  assert.is(
    shown('{"2":12345678901234567890123,"1":1.10,"1":-1E+400,"\\u0061":[ ]}'),
    '{\n  "2": 12345678901234567890123,\n  "1": 1.10,\n  "1": -1E+400,\n  "\\u0061": []\n}',
  )
})

test('only a whole object or array is formatted', () => {
  for (const text of ['', '1', '"a"', '{', '{a:1}', '[1] [2]', '\ufeff[]', '[1,]'])
    assert.is(formatJson(text), null, text)
})

test('depth and length are bounded', () => {
  assert.is(formatJson(nested(JSON_DEPTH_MAX)).isCut, false)
  for (const depth of [JSON_DEPTH_MAX + 1, 100_000])
    assert.is(formatJson(nested(depth)), 'too deep')
  for (const value of [['a'.repeat(1e6)], Array(1e5).fill(1)]) {
    assert.ok(formatJson(JSON.stringify(value)).isCut)
    assert.is(shown(JSON.stringify(value)).length, 32 * 1024)
  }
})

test.run()
