// The touch that only extends a lease.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedShards } from '../../../support/core/directed-shards.ts'

const test = suite('extension of a lease')

function holding(ttlMs?: number): DirectedShards {
  const world = new DirectedShards(1)
  world.configure(1, 1, 1, 1)
  world.settle()
  world.write(1, 'd', { op: 'put', value: Buffer.from('held'), ttlMs })
  world.settle()
  return world
}

const ttlOf = world => world.replies.get(world.get(1, 'd')).ttlMs

for (const [before, touch, after] of [
  [5_000, { ttlMs: 7_000, extendMs: 1_000 }, 5_000],
  [5_000, { ttlMs: 7_000, extendMs: 6_000 }, 6_000],
  [undefined, { ttlMs: 1_000, extendMs: 1_000 }, undefined],
  [5_000, { ttlMs: 1_000 }, 1_000],
]) {
  const name = `${JSON.stringify(touch)} turns a TTL of ${before} into ${after}`
  test(name, () => {
    const world = holding(before)
    world.write(1, 'd', { op: 'touch', ...touch })
    world.settle()
    assert.is(ttlOf(world), after)
    world.restart(1)
    world.pass(8_000)
    assert.is(world.read(1, 'd'), after === undefined ? 'ok(held)' : 'noSuchKey')
  })
}

test('a retry is recognised whether or not a peer has skipped the extension', () => {
  const world = holding(5_000)
  const session = { client: 'c', number: 1 }
  const ids = [{}, { extendMs: 1_000 }].map(more =>
    world.write(1, 'd', { op: 'touch', ttlMs: 6_000, ...more }, { session }),
  )
  world.settle()
  assert.equal(
    ids.map(id => [world.said(id), world.replies.get(id).isReplayed]),
    [
      ['ok()', undefined],
      ['ok()', true],
    ],
  )
})

test.run()
