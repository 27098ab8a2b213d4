// Byte strings that are read again and again.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader, ByteWriter, DecodeError } from '../../../server/base/bytes.ts'

const test = suite('bytes')

test('a byte string is read as it was written, whatever came before it', () => {
  const texts = [
    'client-1',
    'client-1',
    'client-12',
    'client-1',
    'client-2',
    '',
    '',
    'c',
    'k'.repeat(500),
    '\u00ff\0',
  ]
  const writer = new ByteWriter()
  for (const text of texts) writer.byteString(text)
  const reader = new ByteReader(writer.u8(7).done())
  let before = ''
  for (const text of texts) {
    before = reader.byteStringLike(before)
    assert.is(before, text)
  }
  assert.is(reader.u8(), 7)
  reader.end()
})

test('a byte string cannot extend past the end of the buffer', () => {
  const bytes = new ByteWriter().byteString('client').done()
  const reader = new ByteReader(bytes.subarray(0, 4))
  assert.throws(
    () => reader.byteStringLike('client'),
    (error: unknown) => error instanceof DecodeError,
  )
})

test.run()
