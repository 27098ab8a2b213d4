import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  compactValue,
  itemValue,
  shownValue,
  slicedResponse,
} from '../../../../server/http/routes/json-values.ts'

const test = suite('values in JSON responses')

test('no byte more than doubles a compact value, and text stays text', () => {
  for (let byte = 0; byte < 256; byte++) {
    assert.ok(JSON.stringify(compactValue(Buffer.alloc(100, byte))).length <= 202, String(byte))
  }
  for (const text of ['', '\r\n\t', '{"a":"\\"}', '値', '\u001b[1mbold text']) {
    assert.is(compactValue(Buffer.from(text)), text)
  }
})

test('a sliced response is plain JSON, and other work runs between large items', async () => {
  for (const keys of [[], ['é', '[]'], Array(3).fill('x'.repeat(300_000))]) {
    let hasRun = false
    setImmediate(() => {
      hasRun = true
    })
    const { body } = await slicedResponse({ keys: [], next: '[]' }, keys, key => key)
    assert.ok(String(body) === JSON.stringify({ keys, next: '[]' }))
    assert.is(hasRun, keys.length === 3)
  }
})

test('a large value is sent as the JSON of the whole, with the announced length', async () => {
  const texts = ['x', '"value":0\\\n', '\u0001値🦔é\u007f\u2028'].map(text => text.repeat(30_001))
  const binary = [0, 1, 2].map(more => Buffer.alloc(100_000 + more, 0xfe))
  const values = [...texts.map(text => Buffer.from(text)), ...binary]
  const item = value => ({ key: '"value":0', value, ttl: 1 })
  const { body } = await slicedResponse({ keys: [] }, values, value => item(itemValue(value)))
  const expected = Buffer.from(JSON.stringify({ keys: values.map(shownValue).map(item) }))
  assert.ok(Buffer.concat([...body.chunks()]).equals(expected))
  assert.is(body.length, expected.length)
})

test.run()
