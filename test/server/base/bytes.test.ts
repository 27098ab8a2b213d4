// Byte strings that are read again and again.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  ByteReader,
  ByteWriter,
  DecodeError,
  fnv1a,
  fnv1aKey,
  viewOf,
  wordsOf,
  writeSlice,
  writeU32,
} from '../../../server/base/bytes.ts'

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

test('a 32-bit number is written as Buffer writes it, and only where it fits', () => {
  for (const value of [0, 1, 255, 256, 0x1234_5678, 2 ** 31, 2 ** 32 - 1]) {
    const [ours, theirs] = [Buffer.alloc(6), Buffer.alloc(6)]
    assert.is(writeU32(ours, 2, value), theirs.writeUInt32LE(value, 2))
    assert.equal(ours, theirs)
  }
  for (const value of [-1, 2 ** 32, 0.5, Number.NaN])
    assert.throws(() => writeU32(Buffer.alloc(6), 0, value), /cannot write/)
  for (const at of [-1, 3, 6]) assert.throws(() => writeU32(Buffer.alloc(6), at, 1), /cannot write/)
})

test('a view shows no byte outside its source', () => {
  const source = Buffer.from([1, 2, 3, 4, 5]).subarray(1, 4)
  assert.equal([...viewOf(source, 1, 3)], [3, 4])
  assert.throws(() => viewOf(source, -1, 2), /exceeds/)
  assert.throws(() => viewOf(source, 1, 4), /exceeds/)
})

test('a number does not run past the end of its field', () => {
  const reader = new ByteReader(Buffer.from([1, 128, 1]))
  reader.enter()
  assert.throws(() => reader.uint(), /too few bytes/)
  assert.throws(() => reader.u8(), /too few bytes/)
})

const LENGTHS = [10_000, 4_093, 4_092, 300, 33, 32, 21, 20, 3, 0]

function patterned(length: number): Buffer {
  return Buffer.from(Array.from({ length }, (_, at) => 255 - ((7 * at + length) % 255)))
}

test('the words of a string end in zeros, whatever string came before', () => {
  for (const length of LENGTHS) {
    const bytes = patterned(length)
    const { buffer, byteOffset } = wordsOf(bytes.toString('latin1'))
    const found = Buffer.from(buffer, byteOffset, length + 4)
    assert.ok(found.equals(Buffer.concat([bytes, Buffer.alloc(4)])), `${length} bytes`)
  }
})

test('a key of any length has the hash of its characters', () => {
  for (const length of LENGTHS) {
    const key = patterned(length).toString('latin1')
    assert.is(fnv1aKey(key), fnv1a(key))
    assert.is(fnv1aKey(key, 2 ** 32 - 1), fnv1a(key, 2 ** 32 - 1))
  }
})

test('a slice is copied from any array, and a long one not beyond either end', () => {
  const source = new Uint8Array(patterned(10_010)).subarray(3)
  for (const length of LENGTHS) {
    const target = new Uint8Array(length + 2)
    writeSlice(target, 1, { source, start: 2, end: 2 + length })
    assert.equal([...target], [0, ...source.subarray(2, 2 + length), 0])
  }
  assert.throws(() => writeSlice(new Uint8Array(100), 1, { source, start: 0, end: 100 }))
  assert.throws(() => writeSlice(new Uint8Array(100), 0, { source, start: 10_000, end: 10_100 }))
})

test.run()
