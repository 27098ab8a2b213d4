// A change as watchers read it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeChange } from '../../../../server/http/watch/event-text.ts'

const test = suite('a change as JSON')

function told(key: string, value: Buffer | null): unknown {
  const bytes = Buffer.from(key).toString('latin1')
  return JSON.parse(encodeChange({ shard: 3, version: 7, key: bytes, value }).text)
}

test('any character of a key or a value comes as it was put', () => {
  const characters = Array.from({ length: 300 }, (_, code) => String.fromCharCode(code))
  for (const character of [...characters, '\u2028', '🦔']) {
    for (const text of [character, `a${character}`, `${character}n`]) {
      assert.equal(told(text, Buffer.from('v')), { key: text, version: 7, value: 'v' })
      assert.equal(told('k', Buffer.from(text)), { key: 'k', version: 7, value: text })
    }
  }
})

test('bytes that are no text, an empty value and a deletion are told apart', () => {
  assert.equal(
    [Buffer.of(0xe4), Buffer.of(), null].map(value => told('k', value)),
    [{ value: { base64: '5A==' } }, { value: '' }, { deleted: true }].map(own => {
      return { key: 'k', version: 7, ...own }
    }),
  )
})

test.run()
