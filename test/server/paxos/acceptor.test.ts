// What an acceptor promises and accepts, and when it responds. Each case is forced message by
// message.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup, ledGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('acceptor')

test('no promise or acceptance is sent before it is durable', () => {
  const group = ledGroup()
  group.request(0, 'x')
  group.deliver(ofType('accept'))
  assert.is(group.wire.filter(ofType('accepted')).length, 0)
  group.sync(1)
  assert.is(group.wire.filter(ofType('accepted')).length, 1)
})

test('an accept raises the promise: a delayed older accept is refused', () => {
  const group = ledGroup()
  group.request(0, 'old')
  const late = group.drop(item => item.to === 2 && ofType('accept')(item))
  group.drop(() => true)
  group.restart(0)
  group.campaign(1)
  for (let round = 0; round < 4; round++) {
    group.sync(1)
    group.sync(0)
    group.deliver(item => item.to !== 2 && item.from.replica !== 2)
  }
  assert.is(group.status(1).role, 'leader')
  group.request(1, 'new')
  const fresh = group.wire.filter(item => item.to === 2 && ofType('accept')(item))
  for (const item of fresh) group.inject(item)
  group.drop(() => true)
  for (const item of late) group.inject(item)
  assert.equal(
    group.wire.map(item => item.message.type),
    late.map(() => 'reject'),
  )
})

test('a replica with an emptied disk has no vote, and learns', () => {
  const group = ledGroup()
  const first = group.request(0, 'x')
  group.settle([0, 1])
  assert.is(group.replies.get(first)?.log, 'x')
  group.restart(1, true)
  // The stale third and the emptied second are a majority in number only.
  group.pass(21_000, [1, 2])
  assert.is(group.status(1).role, 'stranger')
  assert.ok([1, 2].every(replica => group.status(replica).role !== 'leader'))
  group.seats = ['', 'another machine', ''] // so that it stays a learner
  group.restart(0)
  group.restart(2)
  group.pass(21_000)
  assert.is(group.life(1).machine.log, 'x')
  const leader = [0, 2].find(replica => group.status(replica).role === 'leader') ?? 0
  const id = group.request(leader, 'y')
  group.settle([leader, 1])
  assert.is(group.replies.get(id), undefined, 'its acceptance makes no quorum')
})

test('a vote reserved by a lease is not given to another candidate', () => {
  const group = ledGroup()
  group.pass(50)
  const [heartbeat] = group.wire
  assert.is(heartbeat, undefined)
  const ballot = { round: 99, replica: 2, incarnation: 'a2' }
  const from = { gid: 1, replica: 2, incarnation: 'a2' }
  group.inject({ from, to: 1, message: { type: 'prepare', ballot, from: 1 } })
  const [answer] = group.wire
  assert.ok(answer?.message.type === 'reject' && answer.message.reason === 'lease')
})

test('a duplicate accept is answered at once, though it writes nothing new', () => {
  const group = ledGroup()
  group.request(0, 'x')
  const [accept] = group.drop(item => item.to === 1 && ofType('accept')(item))
  assert.ok(accept)
  group.inject(accept)
  group.sync(1)
  assert.is(group.drop(ofType('accepted')).length, 1, 'the first answer, which is lost')
  group.inject(accept)
  assert.is(group.wire.filter(ofType('accepted')).length, 1)
})

test('a duplicate prepare is promised again at once', () => {
  const group = new DirectedGroup(3)
  group.campaign(0)
  group.deliver(ofType('preVote'))
  group.deliver(ofType('preVoteReply'))
  group.sync(0)
  const [prepare] = group.drop(item => item.to === 1 && ofType('prepare')(item))
  assert.ok(prepare)
  group.inject(prepare)
  group.sync(1)
  assert.is(group.drop(ofType('promise')).length, 1, 'the first answer, which is lost')
  group.inject(prepare)
  assert.is(group.wire.filter(ofType('promise')).length, 1)
})

test('a late accept of a deposed leader is refused by a replica that learned another decision', () => {
  const group = new DirectedGroup(5)
  group.campaign(0)
  group.settle()
  group.request(0, 'late')
  const [accept] = group.drop(item => item.to === 2 && ofType('accept')(item))
  group.drop(() => true)
  assert.ok(accept?.message.type === 'accept')
  group.campaign(1)
  const among = [1, 3, 4]
  group.settle(among)
  assert.is(group.status(1).role, 'leader')
  // It learns what was decided, and not under which ballot.
  const { slot } = accept.message
  group.inject({
    from: { gid: 1, replica: 1, incarnation: 'a1' },
    to: 2,
    message: {
      type: 'preVote',
      ballot: { round: 9, replica: 1, incarnation: 'a1' },
      decided: slot,
    },
  })
  group.life(2).micros += 1_000_000
  group.step(2, { type: 'tick' })
  group.deliver(ofType('fetch'))
  group.deliver(ofType('entries'))
  group.drop(() => true)
  assert.is(group.status(2).slots.decided, slot)
  group.inject(accept)
  group.sync(2)
  assert.is(group.wire.filter(ofType('accepted')).length, 0)
  group.deliver(ofType('reject'))
  assert.is.not(group.status(0).role, 'leader', 'it is told so')
})

test.run()
