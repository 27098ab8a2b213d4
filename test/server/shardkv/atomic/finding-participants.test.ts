// A coordinator finds a transaction's participants even though its own configuration is old.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { nameOf } from '../../../../server/shardkv/atomic/task.ts'
import { DirectedShards, type Passing } from '../../../support/core/directed-shards.ts'

const test = suite('finding participants')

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

test('a shard is found though the group that had it names the coordinator as its owner', () => {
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

test('a group is found though all replicas that the coordinator knows of are gone', () => {
  assert.is(
    outcome(settled(), ({ to }) => to.gid !== 2 || to.replica === 4),
    'ok()',
  )
})

test('a leader is found though a removed replica names its neighbour, which knows none', () => {
  const world = settled()
  const config = world.configure(1, 2, 3, 2)
  const groups = { ...config.groups, 2: ['http://a:1', 'http://b:1', 'http://c:1'] }
  world.configs[config.num] = { ...config, groups }
  world.settle()
  const refused = new Set<Passing>()
  const arrives = (item: Passing) => {
    const { from, to, message } = item
    if (message.type !== 'task' || to.replica === 2) return true
    if (to.replica > 2 || refused.has(item)) return false
    refused.add(item)
    const result = { type: 'notLeader', leader: to.replica === 1 ? 0 : null } as const
    const answer = { type: 'taskDone', name: nameOf(message.task), result } as const
    world.inject({ from: { ...to, incarnation: 'removed' }, to: from, message: answer })
    return false
  }
  assert.is(outcome(world, arrives), 'ok()')
})

test.run()
