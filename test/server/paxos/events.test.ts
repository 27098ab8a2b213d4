// The events that a leader and its acceptors emit must show every acceptor's part in an instance.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Event } from '../../../server/base/contract.ts'
import { RESENDS_TRACED_MAX } from '../../../server/base/limits.ts'
import { DirectedGroup, elect, ofType, passLosing } from '../../support/core/directed-group.ts'

const test = suite('events of an instance')

type Told<T extends Event['type']> = Extract<Event, { type: T }>

function told<T extends Event['type']>(group: DirectedGroup, replica: number, type: T): Told<T>[] {
  const isOfType = (event: Event): event is Told<T> => event.type === type
  return group.told
    .filter(one => one.replica === replica)
    .flatMap(one => one.events.filter(isOfType))
}

/** Led by replica 0, all of whose own slots are decided everywhere. */
function led(): DirectedGroup {
  const group = new DirectedGroup(3)
  elect(group, 0, [1, 2])
  group.settle()
  group.told.length = 0
  return group
}

test("the decision event carries the quorum, and later acceptances are reported, the leader's too", () => {
  const group = led()
  group.request(0, 'x')
  group.deliver(({ to, message }) => message.type === 'accept' && to !== 0)
  for (const replica of [1, 2]) {
    group.life(replica).micros += 1_000
    group.sync(replica)
  }
  group.life(0).micros += 3_000
  group.deliver(({ from, message }) => message.type === 'accepted' && from.replica === 1)
  assert.equal(told(group, 0, 'slotDecided'), [], 'its own record is not durable yet')
  group.deliver(ofType('accepted'))
  const [decided] = told(group, 0, 'slotDecided')
  assert.equal(
    decided?.acceptors.map(({ replica, durableMicros }) => [replica, durableMicros]),
    [
      [1, 1_000],
      [2, 1_000],
    ],
  )
  assert.is((decided?.decidedAt ?? 0) - (decided?.proposedAt ?? 0), 3_000)
  group.life(0).micros += 500
  group.sync(0)
  const late = told(group, 0, 'acceptedLate').map(({ slot, timing }) => [
    slot,
    timing.replica,
    timing.durableMicros,
  ])
  assert.equal(late, [[decided?.slot, 0, 3_500]])
  const answered = told(group, 1, 'acceptAnswered')
  assert.equal(
    answered.map(({ slot, durableMicros }) => [slot, durableMicros]),
    [[decided?.slot, 1_000]],
  )
})

for (const [whose, last, quorum] of [
  ["a follower's", 2, [0, 1]],
  ["the leader's own", 0, [1, 2]],
] as const) {
  test(`${whose} acceptance is reported once if it comes after the step-down`, () => {
    const group = led()
    group.request(0, 'x')
    group.deliver(ofType('accept'))
    for (const replica of quorum) group.sync(replica)
    group.deliver(ofType('accepted'))
    const [decided] = told(group, 0, 'slotDecided')
    group.step(0, { type: 'handOver' })
    assert.equal([group.status(0).role, told(group, 0, 'acceptedLate')], ['follower', []])
    group.settle()
    const late = told(group, 0, 'acceptedLate')
    assert.equal(
      late.map(({ slot, ballot, timing }) => [slot, ballot, timing.replica]),
      [[decided?.slot, decided?.ballot, last]],
    )
  })
}

test('a resent accept is reported with its slot', () => {
  const group = led()
  group.request(0, 'x')
  group.drop(ofType('accept'))
  passLosing(group, 300, () => false)
  const [decided] = told(group, 0, 'slotDecided')
  assert.equal([...new Set(decided?.resends.map(({ to }) => to))].sort(), [1, 2])
})

test('of many resends of an accept, only the first few are kept for the decision event', () => {
  const group = led()
  group.request(0, 'x')
  passLosing(group, 5_000, ofType('accept'))
  const all = told(group, 0, 'resent')
  assert.ok(all.length > RESENDS_TRACED_MAX, `${all.length}`)
  passLosing(group, 300, () => false)
  const [decided] = told(group, 0, 'slotDecided')
  assert.equal(
    decided?.resends.map(({ to }) => to),
    all.slice(0, RESENDS_TRACED_MAX).map(({ to }) => to),
  )
})

test('a deposed leader reports its open slots, and its refusal names the slot', () => {
  const group = led()
  group.request(0, 'x')
  group.drop(ofType('accept'))
  elect(group, 1, [2])
  group.settle([1, 2])
  group.request(0, 'y')
  group.deliver(item => item.message.type === 'accept' && item.to === 2 && item.message.slot === 3)
  group.deliver(ofType('reject'))
  const [first, second] = told(group, 0, 'slotAbandoned')
  assert.is(first?.reason, 'ballot')
  assert.is(second?.slot, (first?.slot ?? 0) + 1)
  assert.is(first?.commands, 1)
  const [refused] = told(group, 2, 'refused')
  assert.equal([refused?.phase, refused?.slot, refused?.to], ['accept', second?.slot, 0])
  assert.is(told(group, 0, 'rejected')[0]?.slot, second?.slot)
})

test('a new leader reports inherited values with the promises that contained them', () => {
  const group = led()
  group.request(0, 'x')
  group.deliver(item => ofType('accept')(item) && item.to === 1)
  group.sync(1)
  group.drop(() => true)
  elect(group, 1, [2])
  const [won] = told(group, 1, 'electionWon')
  assert.is(won?.inherited, 1)
  assert.equal(
    won?.promises.map(({ replica, accepted }) => [replica, accepted]),
    [
      [1, 1],
      [2, 0],
    ],
  )
  group.settle([1, 2])
  const origins = told(group, 1, 'slotDecided').map(({ slot, origin }) => [slot, origin])
  const barrier = won?.barrier ?? 0
  assert.equal(origins, [
    [barrier - 1, 'inherited'],
    [barrier, 'noop'],
  ])
})

test('a slot that the leader learns from another replica, while its own proposal is open, is reported', () => {
  const group = led()
  group.request(0, 'x')
  const [accept] = group.drop(ofType('accept'))
  assert.ok(accept?.message.type === 'accept')
  const { slot, value } = accept.message
  const from = { gid: 1, replica: 1, incarnation: 'a1' }
  const entries = [{ slot, value }]
  const message = { type: 'entries', from: slot, entries, first: 1, decided: slot } as const
  group.inject({ from, to: 0, message })
  const [decided] = told(group, 0, 'slotDecided')
  assert.equal([decided?.slot, decided?.isLearned, decided?.acceptors], [slot, true, []])
})

test('a replica reports once per start what it recovered from, and once that it is ready', () => {
  const group = new DirectedGroup(3)
  elect(group, 0, [1, 2])
  group.settle()
  group.restart(2)
  group.pass(200)
  assert.is(told(group, 2, 'recovered').length, 2, 'two lives')
  assert.is(told(group, 2, 'recovered')[1]?.formation?.id, 'test')
  assert.is(told(group, 2, 'ready').length, 2)
})

test.run()
