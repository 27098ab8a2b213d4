// What a leader reports as the keys of a shard that has rows of a keyspace.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { keysOf } from '../../../server/shardkv/inventory.ts'
import { DirectedKeyspace } from '../../support/core/directed-keyspace.ts'

const test = suite('counts of keys')

function countedIn(space: DirectedKeyspace, gid = space.gid): number | undefined {
  space.shards.pass(1_000)
  const held = space.shards.life(gid).machine.status().shards
  const own = held.find(({ shard }) => shard === 1)
  return own && keysOf(own)
}

function withNativeKeys(count: number): DirectedKeyspace {
  const space = new DirectedKeyspace()
  for (let at = 0; at < count; at++) {
    space.shards.put(1, `e${String(at).padStart(5, '0')}`, 'v', { client: `n${at}`, number: 1 })
    if (at % 100 === 0) space.shards.settle()
  }
  space.shards.settle()
  return space
}

for (const [native, ofKeyspace] of [
  [0, 100],
  [3, 2_000],
  [1_500, 100],
]) {
  test(`${native} native keys and ${ofKeyspace} of a keyspace count without its history`, () => {
    const space = withNativeKeys(native)
    space.fill(ofKeyspace)
    space.fill(ofKeyspace)
    assert.equal(countedIn(space), native + ofKeyspace)
    space.move(2)
    assert.deepEqual([countedIn(space, 1), countedIn(space, 2)], [undefined, native + ofKeyspace])
    space.call({ type: 'drop' })
    assert.equal(countedIn(space), native)
  })
}

test('beside many rows, many native keys are estimated by their bytes', () => {
  const space = withNativeKeys(1_500)
  space.fill(1_000)
  assert.ok(Math.abs(countedIn(space) - 2_500) < 25, `${countedIn(space)}`)
})

test.run()
