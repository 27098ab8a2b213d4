// How a replica becomes leader, which values it inherits, and when it steps down. Each case is
// forced message by message.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  DirectedGroup,
  LEARNED_TIMEOUTS,
  ledGroup,
  type OnWire,
  ofType,
} from '../../support/core/directed-group.ts'

const test = suite('election')

test('a prepare leaves only when its own promise is durable, and no ballot is used twice', () => {
  const group = new DirectedGroup(3)
  group.campaign(0)
  group.deliver(ofType('preVote'))
  group.deliver(ofType('preVoteReply'))
  assert.is(group.wire.filter(ofType('prepare')).length, 0)
  group.sync(0)
  const [first] = group.wire.filter(ofType('prepare'))
  group.drop(() => true)
  group.restart(0)
  group.campaign(0)
  group.deliver(ofType('preVote'))
  group.deliver(ofType('preVoteReply'))
  group.sync(0)
  const [second] = group.wire.filter(ofType('prepare'))
  assert.ok(first?.message.type === 'prepare' && second?.message.type === 'prepare')
  assert.ok(second.message.ballot.round > first.message.ballot.round)
})

test('a promise for an older ballot is not counted for a newer one', () => {
  const group = new DirectedGroup(3)
  const elect = () => {
    group.campaign(0)
    group.deliver(ofType('preVote'))
    group.deliver(ofType('preVoteReply'))
    group.sync(0)
    return group.drop(item => item.to === 1 && ofType('prepare')(item))
  }
  const [old] = elect()
  group.drop(() => true)
  assert.ok(old)
  group.inject(old)
  group.sync(1)
  const late = group.drop(ofType('promise'))
  elect()
  group.drop(ofType('prepare'))
  for (const item of late) group.inject(item)
  assert.is.not(group.status(0).role, 'leader')
})

test('of two accepted values the one of the higher ballot is proposed again', () => {
  const group = ledGroup()
  group.request(0, 'first')
  // Only replica 1 has the first value, under the first ballot.
  group.deliver(item => item.to === 1 && ofType('accept')(item))
  group.drop(() => true)
  group.sync(1)
  group.drop(() => true)
  // Replica 2 leads with replica 0's disk lost in between: 0 has not made its own record durable.
  group.restart(0)
  group.campaign(2)
  group.settle([0, 2])
  assert.is(group.status(2).role, 'leader')
  group.request(2, 'second')
  group.settle([0, 2])
  group.campaign(1)
  group.settle([1, 2])
  group.pass(21_000, [1, 2])
  const { log } = group.life(2).machine
  assert.is(log, 'second')
  group.pass(21_000)
  assert.equal(
    group.lives.map(life => life.machine.log),
    ['second', 'second', 'second'],
  )
})

test('a hole is filled with a noop only after a quorum said that it is empty', () => {
  const group = ledGroup()
  group.request(0, 'a')
  group.drop(ofType('accept'))
  group.request(0, 'b')
  group.deliver(item => item.to === 1 && ofType('accept')(item))
  group.drop(() => true)
  group.sync(1)
  group.drop(() => true)
  group.campaign(2)
  group.settle([1, 2])
  group.pass(21_000, [1, 2])
  assert.is(group.life(2).machine.log, 'b')
  group.restart(0)
  group.pass(21_000)
  assert.equal(
    group.lives.map(life => life.machine.log),
    ['b', 'b', 'b'],
  )
})

test('a candidate resends prepares whose response was lost, within the same election', () => {
  const group = new DirectedGroup(3)
  group.campaign(0)
  const soon = () => {
    for (const life of group.lives) life.micros += 260_000
    group.step(0, { type: 'tick' })
  }
  assert.is(group.drop(ofType('preVote')).length, 2)
  soon()
  assert.is(group.wire.filter(ofType('preVote')).length, 2)
  group.deliver(ofType('preVote'))
  group.deliver(ofType('preVoteReply'))
  group.sync(0)
  assert.is(group.drop(ofType('prepare')).length, 2)
  soon()
  group.settle()
  assert.is(group.status(0).role, 'leader')
  assert.is(group.status(0).ballot, '1.0', 'under the same ballot')
})

test('of open values in one slot the one of the highest ballot is proposed again', () => {
  const group = new DirectedGroup(5)
  group.campaign(0)
  group.settle()
  group.request(0, 'x')
  group.deliver(item => item.to === 1 && ofType('accept')(item))
  group.sync(1)
  group.drop(() => true)
  // The next leader has seen nothing of it: its noop takes the same slot, at one voter.
  group.campaign(4)
  const among = [2, 3, 4]
  const isAmong = (type: 'preVote' | 'preVoteReply' | 'prepare' | 'promise') => (item: OnWire) =>
    among.includes(item.from.replica) && among.includes(item.to) && ofType(type)(item)
  group.deliver(isAmong('preVote'))
  group.deliver(isAmong('preVoteReply'))
  group.sync(4)
  group.deliver(isAmong('prepare'))
  for (const replica of among) group.sync(replica)
  group.deliver(isAmong('promise'))
  assert.is(group.status(4).role, 'leader')
  group.deliver(item => item.to === 2 && ofType('accept')(item))
  group.sync(2)
  group.drop(() => true)
  group.campaign(3)
  group.settle([1, 2, 3])
  assert.is(group.status(3).role, 'leader')
  group.request(3, 'y')
  group.settle([1, 2, 3])
  assert.is(group.life(3).machine.log, 'y')
})

test('a leader without a quorum of answers steps down, and says so to its clients', () => {
  const group = ledGroup()
  const id = group.request(0, 'x')
  group.drop(() => true)
  group.pass(21_000, [0])
  assert.is.not(group.status(0).role, 'leader')
  assert.is(group.replies.get(id)?.type, 'unknown')
})

test('a leader whose disk stands still steps down', () => {
  const group = new DirectedGroup(3, LEARNED_TIMEOUTS)
  group.campaign(0)
  group.settle()
  assert.is(group.status(0).role, 'leader')
  group.request(0, 'x')
  for (let passed = 0; passed < 2000; passed += 50) {
    group.life(0).micros += 50_000
    group.step(0, { type: 'tick' })
    group.sync(1)
    group.sync(2)
    group.deliver(() => true)
  }
  assert.is.not(group.status(0).role, 'leader')
})

test('a leader that hands over is replaced within a few messages', () => {
  const group = ledGroup()
  group.step(0, { type: 'handOver' })
  group.settle()
  group.pass(100)
  assert.ok([1, 2].some(replica => group.status(replica).role === 'leader'))
})

test('a leader that names its successor is replaced by that one', () => {
  for (const to of [1, 2]) {
    const group = ledGroup()
    group.step(0, { type: 'handOver', to })
    group.settle()
    group.pass(100)
    assert.is(group.status(to).role, 'leader')
  }
})

test('a new leader reports no lag for a follower that has not replied yet', () => {
  const group = ledGroup(3)
  group.request(0, 'a')
  group.pass(500)
  group.campaign(1)
  group.pass(500, [1, 2])
  assert.equal(
    group.status(1).members.map(({ lagSlots }) => lagSlots),
    [null, null, 0],
  )
})

test.run()
