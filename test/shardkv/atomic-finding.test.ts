// Home finds the other shards of an atomic change, though its own configuration is old.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { DirectedShards, type Passing } from '../support/directed-shards.ts'

const test = suite('atomic changes by an old configuration')

function settled(): DirectedShards {
  const world = new DirectedShards(3, {}, () => RULES.length - 1)
  world.configure(1, 2, 3, 2)
  world.settle()
  return world
}

/** What comes of a change of shards 0 and 3, while no group hears of configurations. */
function outcome(world: DirectedShards, arrives: (item: Passing) => boolean): string {
  const write = { op: 'put', value: Buffer.from('v') } as const
  const items = ['d', 'g'].map(key => ({ key, condition: { type: 'none' }, write }) as const)
  const id = world.request(1, {
    type: 'atomic',
    items,
    session: { client: 'c', number: 1, acked: 0 },
  })
  for (let ms = 0; ms < 3_000; ms += 10) {
    world.skip(10)
    for (const gid of world.gids) world.sync(gid)
    world.deliver(arrives)
  }
  return world.said(id)
}

test('a shard is found though the group that had it names home as its owner', () => {
  const world = settled()
  for (const owner of [3, 1]) {
    world.configure(1, 2, 3, owner)
    world.pass(2_000, [2, 3])
  }
  assert.is(
    outcome(world, () => true),
    'ok()',
  )
})

test('a group is found though all replicas that home knows of are gone', () => {
  assert.is(
    outcome(settled(), ({ to }) => to.gid !== 2 || to.replica === 4),
    'ok()',
  )
})

test.run()
