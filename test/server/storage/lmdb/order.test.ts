// The keys of a flush are sorted in byte order.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Layer } from '../../../../server/storage/lmdb/layer.ts'
import { packedChanges, packPieces, unpacked } from '../../../../server/storage/lmdb/piece.ts'
import * as fc from '../../../support/property.ts'

const test = suite('order of keys')

function ordered(keys: readonly string[]): readonly string[] {
  const layer = new Layer()
  for (const key of keys) layer.set(key, key.length % 3 === 0 ? null : Buffer.from(key, 'latin1'))
  const changes = unpacked(packedChanges(Buffer.concat([...packPieces(layer)])))
  for (const [index, key] of changes.keys.entries()) {
    const expected = key.length % 3 === 0 ? undefined : key
    assert.is(changes.valueAt(index)?.toString('latin1'), expected)
    assert.is(changes.lengthAt(index), expected?.length ?? 0)
  }
  return changes.keys
}

function check(keys: readonly string[]): void {
  const found = ordered(keys)
  const wanted = [...new Set(keys)].sort()
  assert.is(found.length, wanted.length)
  const wrong = found.findIndex((key, index) => key !== wanted[index])
  assert.is(found[wrong], wanted[wrong])
}

test('keys are sorted in byte order', async () => {
  const byte = fc.oneof(fc.constantFrom(0, 1, 255), fc.nat(255))
  const end = fc.array(byte, { maxLength: 12 }).map(bytes => String.fromCharCode(...bytes))
  const start = fc.constantFrom('', 'k\0', 'key '.repeat(20))
  const key = fc.tuple(start, end).map(parts => parts.join(''))
  await fc.assert(fc.property(fc.array(key, { maxLength: 100 }), check))
})

test('many keys with a common prefix are sorted, more than one piece can hold', () => {
  const keys: string[] = []
  for (let index = 0; index < 30_000; index++) {
    const name = String((index * 7_919) % 30_000)
    keys.push(`${name}\0${'~'.repeat(index % 5)}`, `${'a long way '.repeat(6)}${name}`)
  }
  check(keys)
})

test('sorting works for no key and for one', () => {
  check([])
  check([''])
  check(['one'])
})

test.run()
