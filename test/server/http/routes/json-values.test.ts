import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { compactValue, slicedResponse } from '../../../../server/http/routes/json-values.ts'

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

test.run()
