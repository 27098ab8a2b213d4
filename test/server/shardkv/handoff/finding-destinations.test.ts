// A source finds the destination's leader, however stale its own configuration is.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { DirectedShards, type Passing } from '../../../support/core/directed-shards.ts'

const test = suite("finding the destination's leader")

/** Shard 0 is to go to group 2, of which group 1 knows three replicas. */
function leaving(): DirectedShards {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  world.configure(1, 1, 2, 2)
  world.settle()
  world.put(1, 'd', 'value')
  world.settle()
  const config = world.configure(2, 1, 2, 2)
  const groups = { ...config.groups, 2: ['http://a:1', 'http://b:1', 'http://c:1'] }
  world.configs[config.num] = { ...config, groups }
  return world
}

/** 8 s pass in which only `leader` of group 2 hears anything; its answers take `lateMs`. */
function pass(
  world: DirectedShards,
  leader: number,
  lateMs: (answer: Passing) => number,
  onOther: (asked: Passing) => void = () => undefined,
): void {
  const answers = new Map<Passing, number>()
  for (let ms = 0; ms < 8_000; ms += 50) {
    world.skip(50)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    for (const item of world.drop()) {
      if (item.to.gid === 1) answers.set(item, ms + lateMs(item))
      else if (item.to.replica === leader) world.inject(item)
      else onOther(item)
    }
    for (const [answer, dueAt] of answers) {
      if (dueAt === ms) world.inject({ ...answer, from: { ...answer.from, replica: leader } })
    }
  }
}

function assertMovedAndCompared(world: DirectedShards): void {
  assert.ok(world.events.some(({ event }) => event.type === 'shardCompared' && event.isEqual))
  assert.is(world.held(1, 0), 0)
  assert.is(world.read(2, 'd'), 'ok(value)')
}

test('a shard arrives though all replicas that its source knows of are gone', () => {
  const world = leaving()
  pass(world, 5, () => 0)
  assertMovedAndCompared(world)
})

test('a shard is compared with the replica that installed it, though another was asked meanwhile', () => {
  const world = leaving()
  pass(world, 0, ({ message }) => {
    return message.type === 'receiveShardReply' && message.result.type === 'installed' ? 600 : 0
  })
  assertMovedAndCompared(world)
})

test('a shard arrives though the replicas that its source knows of run on, and know no leader', () => {
  const world = leaving()
  const result = { type: 'notLeader', leader: null } as const
  const refuse = ({ from, to }: Passing) => {
    const message = { type: 'receiveShardReply', config: 2, shard: 0, result } as const
    world.inject({ from: { ...to, incarnation: 'removed' }, to: from, message })
  }
  pass(world, 5, () => 0, refuse)
  assertMovedAndCompared(world)
})

test('a shard arrives though stale hints lead back to a replica that knows no leader', () => {
  const world = leaving()
  const redirect = ({ from, to }: Passing) => {
    const result = { type: 'notLeader', leader: to.replica === 0 ? null : 0 } as const
    const message = { type: 'receiveShardReply', config: 2, shard: 0, result } as const
    world.inject({ from: { ...to, incarnation: 'removed' }, to: from, message })
  }
  pass(world, 2, () => 0, redirect)
  assertMovedAndCompared(world)
})

test.run()
