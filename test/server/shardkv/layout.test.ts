import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter, DecodeError } from '../../../server/base/bytes.ts'
import { asBytes } from '../../../server/base/store.ts'
import { decodeVersioned, Versioned } from '../../../server/shardkv/layout.ts'

const test = suite('store layout')

const VERSIONS = [1, 127, 128, 16_383, 16_384, 2 ** 31, 2 ** 32 + 1, 2 ** 49, 2 ** 53 - 1]

test('a stored value is its version as ByteWriter has it, and then its bytes', () => {
  for (const version of VERSIONS) {
    for (const value of [Buffer.alloc(0), Buffer.from('v'), Buffer.alloc(5000, 'x')]) {
      const within = Buffer.concat([Buffer.from('before'), value, Buffer.from('after')])
      const put = new Versioned(version, within, 6, 6 + value.length)
      const stored = asBytes(put)
      assert.equal(Buffer.from(stored), new ByteWriter().uint(version).raw(value).done())
      assert.is(put.length, stored.length)
      for (const found of [decodeVersioned(stored), decodeVersioned(put)]) {
        assert.equal([found.version, found.size], [version, value.length])
        assert.equal(Buffer.from(found.value), value)
      }
    }
  }
})

test('a stored value with a truncated version is refused', () => {
  for (const bytes of [[], [128], [255, 255], new Array(9).fill(200)]) {
    assert.throws(
      () => decodeVersioned(Buffer.from(bytes)),
      (error: unknown) => error instanceof DecodeError,
    )
  }
})

test.run()
