// Transactions as one state machine sees them, without a group or a network.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import type { Item } from '../../../../server/shardkv/kv/operation.ts'
import { encodeCommand } from '../../../../server/shardkv/wire/command.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('transactions on a lone leader')

const add = (key: string, amount: number): Item => {
  const write = { op: 'add', value: Buffer.from(String(amount)) } as const
  return { key, condition: { type: 'none' }, write }
}

test('a follower schedules no wake-up for locked keys', () => {
  const leader = new LoneLeader({}, RULES.at(-1))
  leader.follow(config(0, [0, 0]))
  leader.follow(config(1, [1, 1]))
  const txn = { client: 'c', number: 1, acked: 0, fingerprint: 7, home: 0 }
  const task = { type: 'hold', txn, shard: 1, items: [add('g', 5)] } as const
  leader.isLeader = false
  leader.machine.onLeadership(leader.context())
  const idleWake = leader.machine.wakeAt()
  leader.propose(encodeCommand({ type: 'task', task, time: 0 }))
  leader.turn()
  assert.equal(leader.entries('h').length, 1)
  assert.is(leader.machine.wakeAt(), idleWake)
})

test('keys get the same versions on a replica that restarted after they were locked', () => {
  const versions = [false, true].map(isRestarted => {
    const leader = new LoneLeader({}, RULES.at(-1))
    leader.follow(config(0, [0, 0]))
    leader.follow(config(1, [1, 1]))
    const txn = { client: 'c', number: 1, acked: 0, fingerprint: 7, home: 0 }
    const items = [add('eb', 1), add('ec', 1), add('ea', 1)]
    const tasks = [
      { type: 'hold', txn, shard: 1, items },
      { type: 'finish', txn, shard: 1, isDone: true },
    ] as const
    for (const task of tasks) {
      leader.propose(encodeCommand({ type: 'task', task, time: 0 }))
      leader.turn()
      if (isRestarted) leader.restart()
    }
    return items.map(({ key }) => {
      const reply = leader.read(key)
      return reply.type === 'ok' ? reply.version : reply.type
    })
  })
  assert.equal(versions, [
    [2, 3, 1],
    [2, 3, 1],
  ])
})

test('the replicas of an unresponsive participant are asked in turn', () => {
  const leader = new LoneLeader({}, RULES.at(-1))
  leader.follow(config(0, [0, 0]))
  leader.follow(config(1, [1, 2]))
  const session = { client: 'c', number: 1, acked: 0 }
  const items = ['d', 'e'].map(key => add(key, 1))
  leader.machine.onRequest(1, { type: 'atomic', items, session }, leader.context())
  for (let passed = 0; passed < 2_000; passed += 50) leader.pass(50)
  const asked = leader.sent.flatMap(({ to, message }) => (message.type === 'task' ? [to] : []))
  assert.equal(asked.slice(0, 4), [0, 1, 2, 0])
})

test.run()
