// What a transaction's client is told when the coordinator loses its leadership.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ATOMIC_MS } from '../../../../server/base/limits.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { nameOf } from '../../../../server/shardkv/atomic/task.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('deposed coordinator')

/** The leader of group 1. `d` is in shard 0 and `e` in shard 1. */
function coordinator(owners: number[]): LoneLeader {
  const leader = new LoneLeader({}, { ...RULES[3], servesWhileCopied: false })
  leader.follow(config(0, [0, 0]))
  leader.follow(config(1, owners))
  return leader
}

function begin(leader: LoneLeader): void {
  const write = { op: 'put', value: Buffer.from('new') }
  const items = ['d', 'e'].map((key, resultIndex) => ({
    key,
    condition: { type: 'none' },
    write,
    resultIndex,
  }))
  const session = { client: 'c', number: 1, acked: 0 }
  leader.machine.onRequest(1, { type: 'atomic', items, session }, leader.context())
}

const lastTask = ({ sent }: LoneLeader) =>
  sent.findLast(({ message }) => message.type === 'task').message.task

function respond(leader: LoneLeader, result: object): void {
  leader.hear(2, 0, { type: 'taskDone', name: nameOf(lastTask(leader)), result })
}

function depose(leader: LoneLeader): string[] {
  const replies = []
  leader.isLeader = false
  leader.machine.onLeadership({ ...leader.context(), reply: (_, { type }) => replies.push(type) })
  return replies
}

test('while it takes locks, the transaction has had no effect', () => {
  const leader = coordinator([1, 2])
  begin(leader)
  assert.equal(depose(leader), ['notLeader'])
})

test('once the decision is proposed the outcome is unknown, even after the timeout', () => {
  for (const ms of [0, ATOMIC_MS]) {
    const leader = coordinator([1, 2])
    begin(leader)
    respond(leader, { type: 'held' })
    leader.pass(ms)
    assert.equal(depose(leader), ['unknown'])
    leader.turn()
    assert.is(leader.read('d').type, 'ok', 'the next leader has committed it')
  }
})

test('the outcome stays unknown when a move sends the coordinator back to taking locks', () => {
  const leader = coordinator([1, 1])
  leader.hear(0, 0, { type: 'configs', after: 1, configs: [config(2, [1, 2])], latest: 2 })
  begin(leader)
  leader.turn()
  assert.equal([leader.ran.slice(-2), lastTask(leader).type], [['config', 'task'], 'hold'])
  assert.equal(depose(leader), ['unknown'])
})

test('a commit whose results are still being collected is unknown', () => {
  const leader = coordinator([1, 2])
  begin(leader)
  respond(leader, { type: 'held' })
  leader.turn()
  assert.is(lastTask(leader).type, 'report')
  assert.equal(depose(leader), ['unknown'])
})

test.run()
