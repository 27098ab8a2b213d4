// A leader delays its next batch for clients that are about to send again, and no longer.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GATHER_BYTES, GATHER_MS } from '../../../server/base/limits.ts'
import { openBatch } from '../../../server/paxos/batch.ts'
import { DirectedGroup, elect, ofType } from '../../support/core/directed-group.ts'

const test = suite('command queue')

const GATHER = GATHER_MS * 1000
let nextId = 1000

/** Its leader has had answers, which took each of these times in turn. */
function ledGroup(answerMicros = [0], slots = 20): DirectedGroup {
  const group = new DirectedGroup(3, { batchWaitRoundTrip: GATHER })
  group.campaign(0)
  group.settle()
  for (let count = 0; count < slots; count++) {
    ask(group, 'x')
    group.life(0).micros += answerMicros[count % answerMicros.length]
    group.settle()
  }
  return group
}

/** One turn of the leader's event loop, which brings these commands. */
function ask(group: DirectedGroup, ...requests: string[]) {
  const inputs = requests.map(request => ({ type: 'request', id: nextId++, request }) as const)
  return group.step(0, ...inputs)
}

/** Commands in each slot that is on its way to the first follower. */
function sent(group: DirectedGroup): number[] {
  return group.wire.flatMap(({ to, message }) =>
    to === 1 && message.type === 'accept' ? [openBatch(message.value).count] : [],
  )
}

/** The slot under way is decided, and its clients are answered. */
function decide(group: DirectedGroup): void {
  group.sync(0)
  group.deliver(item => item.to === 1 && ofType('accept')(item))
  group.drop(ofType('accept'))
  group.sync(1)
  group.deliver(ofType('accepted'))
}

test('a lone client does not wait', () => {
  const group = ledGroup()
  assert.is(ask(group, 'a').isGathering, false)
  assert.equal(sent(group), [1])
})

test('clients that alternated come to share one slot', () => {
  const group = ledGroup()
  ask(group, 'a', 'b')
  ask(group, 'c', 'd')
  assert.equal(sent(group), [2], 'the second two wait while the first are on their way')
  decide(group)
  assert.equal(sent(group), [], 'and for what those ask next')
  assert.is(ask(group, 'a').isGathering, true)
  assert.equal(sent(group), [])
  assert.is(ask(group, 'b').isGathering, false)
  assert.equal(sent(group), [4])
})

test('an event-loop turn without a new command ends the wait', () => {
  const group = ledGroup()
  ask(group, 'a', 'b')
  ask(group, 'c', 'd')
  decide(group)
  assert.is(ask(group, 'a').isGathering, true)
  assert.is(ask(group).isGathering, false)
  assert.equal(sent(group), [3])
})

test('clients that are gone are forgotten', () => {
  const group = ledGroup()
  ask(group, ...'abcdefgh')
  decide(group)
  let turns = 0
  for (let count = 0; count < 100; count++) {
    turns = 1
    for (let { isGathering } = ask(group, 'a'); isGathering && turns < 5; turns++) {
      isGathering = ask(group).isGathering
    }
    assert.equal(sent(group), [1])
    decide(group)
  }
  assert.is(turns, 1, 'one that is alone again does not wait')
})

test('a batch does not wait for more commands when slots are slow', () => {
  const group = ledGroup([2 * GATHER], 100)
  ask(group, 'a', 'b')
  ask(group, 'c')
  assert.equal(sent(group), [2], 'more may come with the next turn')
  ask(group)
  assert.equal(sent(group), [2, 1])
})

test('a batch waits on a busy machine, where some slots are still fast', () => {
  const group = ledGroup([GATHER / 2, 3 * GATHER, 3 * GATHER], 99)
  ask(group, 'a', 'b')
  ask(group, 'c')
  ask(group)
  assert.equal(sent(group), [2])
})

test('a decision waits for the next accept longer if round trips vary, but not if they are long', () => {
  const noticeMs = group => {
    let ms = 0
    for (; !group.wire.some(ofType('heartbeat')); ms++) {
      group.life(0).micros += 1000
      ask(group)
    }
    return ms
  }
  assert.is(noticeMs(ledGroup([GATHER], 100)), 5)
  assert.is(noticeMs(ledGroup([0, 4 * GATHER], 99)), 25)
})

test('a batch does not wait before the slot latency is known', () => {
  const group = new DirectedGroup(3, { batchWaitRoundTrip: GATHER })
  elect(group, 0, [1])
  ask(group, 'a')
  ask(group, 'b')
  ask(group)
  assert.equal(sent(group).slice(-2), [1, 1])
})

test('a large batch does not wait for more commands', () => {
  const group = ledGroup()
  ask(group, 'a', 'b')
  ask(group, 'c'.repeat(GATHER_BYTES))
  assert.equal(sent(group), [2, 1])
})

test.run()
