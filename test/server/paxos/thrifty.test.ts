// A leader sends accepts at once only to a quorum, as long as that responds. The other followers
// get the slots in batches.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  RESEND_MS,
  SPARE_BYTES,
  SPARE_HOLD_MS,
  VOTERS_PATIENCE_MIN_MS,
} from '../../../server/base/limits.ts'
import { DirectedGroup, type OnWire, ofType } from '../../support/core/directed-group.ts'

const test = suite('thrifty sending')

/** On a calm group. */
const ASK_ALL_MS = RESEND_MS
const ASK_ALL_MIN_MS = RESEND_MS / 10
const VOTERS_PATIENCE_MS = RESEND_MS / 10

const accepts = (group: DirectedGroup) => group.wire.filter(ofType('accept'))
const receivers = (items: readonly OnWire[]) => [...new Set(items.map(({ to }) => to))].sort()

/** Replica 0 leads, knows who answers, and has just told everybody of a slot. */
function led(replicas = 3): DirectedGroup {
  const group = new DirectedGroup(replicas, { isThrifty: true })
  group.campaign(0)
  group.settle()
  group.pass(ASK_ALL_MS + 10)
  for (const life of group.lives) life.micros += SPARE_HOLD_MS * 1000
  group.request(0, '-')
  assert.is(receivers(accepts(group)).length, replicas - 1, 'after a pause everybody is told')
  group.settle()
  return group
}

function wait(group: DirectedGroup, ms: number): void {
  for (const life of group.lives) life.micros += ms * 1000
  group.step(0, { type: 'tick' })
}

test('only the followers needed for a quorum get an accept at once', () => {
  for (const [replicas, needed] of [
    [2, 1],
    [3, 1],
    [4, 2],
    [5, 2],
  ] as const) {
    const group = led(replicas)
    group.request(0, 'x')
    assert.is(receivers(accepts(group)).length, needed, `${replicas} replicas`)
  }
})

test('the other followers get the slots in batches, and end with the same log', () => {
  const group = led()
  const { decided } = group.status(0).slots
  const asked = new Set<number>()
  for (const text of ['a', 'b', 'c']) {
    group.request(0, text)
    for (const replica of receivers(accepts(group))) asked.add(replica)
    group.settle()
  }
  assert.is(group.status(0).slots.decided, decided + 3, 'nobody waited for them')
  assert.is(asked.size, 1)
  wait(group, SPARE_HOLD_MS)
  const told = accepts(group)
  assert.not(asked.has(receivers(told)[0] ?? 0))
  assert.is(told.length, 3)
  group.settle()
  group.pass(50)
  for (const { machine } of group.lives) assert.is(machine.log, '-abc')
})

test('deferred accepts are sent before any heartbeat, and at once when they are large', () => {
  const group = led()
  group.request(0, 'x')
  group.settle()
  wait(group, 5) // a decision that no other message carries is told
  const [spare] = receivers(accepts(group))
  const said = group.wire.filter(({ to }) => to === spare).map(({ message }) => message.type)
  assert.equal(said, ['accept', 'heartbeat'])
  group.settle()
  group.request(0, 'v'.repeat(SPARE_BYTES + 1))
  group.step(0)
  assert.is(receivers(accepts(group)).length, 2)
})

test('when the chosen followers are late, accepts go to all for a while', () => {
  const group = led()
  group.request(0, 'x')
  const [asked] = receivers(group.drop(ofType('accept')))
  wait(group, VOTERS_PATIENCE_MIN_MS - 1)
  assert.is(accepts(group).length, 0)
  wait(group, 1)
  const others = [1, 2].filter(replica => replica !== asked)
  assert.equal(receivers(accepts(group)), others)
  group.settle([0, ...others])
  const { decided } = group.status(0).slots
  group.request(0, 'y')
  assert.is(receivers(accepts(group)).length, 2)
  group.settle([0, ...others])
  assert.is(group.status(0).slots.decided, decided + 1)
  group.pass(ASK_ALL_MS, [0, ...others])
  group.request(0, '-')
  group.settle([0, ...others])
  group.request(0, 'z')
  assert.equal(receivers(accepts(group)), others, 'who was heard last')
})

test('accepts go to all for longer when voters are soon late again', () => {
  const group = led()
  const askedAllFor = (): number => {
    group.request(0, 'x')
    group.drop(ofType('accept'))
    wait(group, VOTERS_PATIENCE_MIN_MS)
    group.settle()
    for (let ms = 1; ms <= 2 * ASK_ALL_MS; ms++) {
      wait(group, 1)
      group.settle()
      group.request(0, 'y')
      const count = receivers(accepts(group)).length
      group.settle()
      if (count === 1) return ms
    }
    return Number.POSITIVE_INFINITY
  }
  const times = Array.from({ length: 6 }, askedAllFor)
  assert.equal(times, [10, 20, 40, 80, 100, 100])
  group.pass(3 * ASK_ALL_MS)
  group.request(0, '-')
  group.settle()
  assert.is(askedAllFor(), ASK_ALL_MIN_MS)
})

test('the chosen followers get the usual response time, up to a bound', () => {
  const group = led()
  const pass = (micros: number) => {
    for (const life of group.lives) life.micros += micros
  }
  for (let count = 0; count < 40; count++) {
    group.request(0, 'x')
    pass(20_000)
    group.settle()
  }
  pass(ASK_ALL_MS * 1000)
  group.request(0, '-')
  group.settle()
  group.request(0, 'y')
  const [asked] = receivers(group.drop(ofType('accept')))
  wait(group, VOTERS_PATIENCE_MS - 1)
  assert.is(accepts(group).length, 0)
  wait(group, 1)
  assert.equal(
    receivers(accepts(group)),
    [1, 2].filter(replica => replica !== asked),
  )
})

test('reads are confirmed by the chosen followers, and by all when those are late', () => {
  const group = led()
  wait(group, 10) // that the last slot is decided is told, too
  group.settle()
  const read = group.request(0, 'read')
  const heartbeats = receivers(group.drop(ofType('heartbeat')))
  assert.is(heartbeats.length, 1)
  const [asked] = heartbeats
  assert.not(group.replies.has(read))
  wait(group, VOTERS_PATIENCE_MIN_MS)
  assert.equal(receivers(group.wire.filter(ofType('heartbeat'))), [1, 2])
  group.settle([0, ...[1, 2].filter(replica => replica !== asked)])
  assert.is(group.replies.get(read)?.type, 'ok')
  const wakeAt = group.step(0).wakeAt - group.life(0).micros
  assert.ok(wakeAt > VOTERS_PATIENCE_MIN_MS * 1000, 'nobody is waited for any more')
})

test('a follower that confirms reads late is not chosen alone again', () => {
  const group = led()
  wait(group, 10)
  group.settle()
  group.request(0, 'read')
  const [asked] = receivers(group.drop(ofType('heartbeat')))
  const others = [0, 1, 2].filter(replica => replica !== asked)
  group.pass(VOTERS_PATIENCE_MIN_MS + ASK_ALL_MIN_MS, others)
  const read = group.request(0, 'read')
  group.settle(others)
  assert.is(group.replies.get(read)?.type, 'ok', 'without waiting again')
})

test('a follower that confirms reads in time is not counted as late', () => {
  const group = led()
  wait(group, 10)
  group.settle()
  for (let count = 0; count < 3; count++) group.request(0, 'read')
  group.settle()
  wait(group, VOTERS_PATIENCE_MIN_MS)
  assert.equal(group.wire, [])
})

test.run()
