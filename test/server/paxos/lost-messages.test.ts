// The delay that one lost message causes. A fixed resend interval of 100 ms, or an election that
// waits for a timeout, is too slow where a network stays connected for no longer than that.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RESEND_MIN_MS, RESEND_MS, RESEND_ROUND_BYTES } from '../../../server/base/limits.ts'
import { DirectedGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('lost messages')

/** Answers to each accept take so long. */
function led(answerMs: number): DirectedGroup {
  const group = new DirectedGroup(3)
  group.campaign(0)
  group.settle()
  for (let count = 0; count < 20; count++) {
    group.request(0, 'x')
    wait(group, answerMs)
    group.settle()
  }
  assert.is(group.life(0).machine.log.length, 20)
  return group
}

/** Replica 2 has missed too many slots to get a vote. */
function withLaggard(): DirectedGroup {
  const group = new DirectedGroup(3, { candidateLag: 3 })
  group.campaign(0)
  group.settle()
  for (let count = 0; count < 5; count++) {
    group.request(0, 'x')
    group.settle([0, 1])
  }
  return group
}

function wait(group: DirectedGroup, ms: number): void {
  for (const life of group.lives) life.micros += ms * 1000
}

/** The accepts that leave by themselves, so long after all before them were lost. */
function sentAfter(group: DirectedGroup, ms: number): number {
  group.drop(() => true)
  wait(group, ms)
  group.step(0, { type: 'tick' })
  return group.wire.filter(ofType('accept')).length
}

test('an accept is resent after the usual response time, not after the maximum', () => {
  const group = led(1)
  group.request(0, 'lost')
  assert.is(sentAfter(group, RESEND_MIN_MS - 5), 0)
  assert.is(sentAfter(group, 6), 2)
  assert.is(sentAfter(group, RESEND_MIN_MS + 1), 2, 'and again')
})

test('a leader schedules a wake-up for the resend', () => {
  const group = led(1)
  group.request(0, 'lost')
  const { micros } = group.life(0)
  const { wakeAt } = group.step(0, { type: 'tick' })
  assert.ok(wakeAt <= micros + RESEND_MIN_MS * 1000, `in ${wakeAt - micros} µs`)
})

test('accepts whose responses are only late are not resent', () => {
  for (const answerMs of [60, 300]) {
    const group = led(answerMs)
    group.request(0, 'slow')
    assert.is(sentAfter(group, answerMs - 1), 0)
    assert.is(sentAfter(group, answerMs), 2, 'a lost one is')
  }
})

test('late responses that no slot has waited for do not delay a resend beyond its bound', () => {
  const group = led(1)
  group.request(0, 'x')
  group.deliver(ofType('accept'))
  for (const replica of [0, 1, 2]) group.sync(replica)
  const late = group.drop(item => item.from.replica === 2)
  group.settle()
  wait(group, 3_000)
  for (const item of late) group.inject(item)
  group.settle()
  group.request(0, 'lost')
  assert.is(sentAfter(group, RESEND_MS), 2)
})

test('the resends of one accept back off to the retry interval', () => {
  const group = led(1)
  group.request(0, 'lost')
  const resentIn = (ms: number) =>
    Array.from({ length: ms }, () => sentAfter(group, 1)).filter(count => count > 0).length
  assert.is(resentIn(RESEND_MS), 4)
  resentIn(400)
  assert.is(resentIn(10 * RESEND_MS), 10)
})

test('large values are sent again piece by piece, the oldest first', () => {
  const group = led(1)
  const value = 'v'.repeat(RESEND_ROUND_BYTES / 2 + 1)
  for (let count = 0; count < 4; count++) group.request(0, value)
  assert.is(sentAfter(group, RESEND_MIN_MS + 1), 4, 'two slots to two followers')
  assert.is(sentAfter(group, RESEND_MIN_MS + 1), 0, 'a longer pause after more bytes')
  assert.is(sentAfter(group, RESEND_MIN_MS + 1), 4)
})

test('a candidate whose ballot is preempted goes on with a higher one at once', () => {
  const group = new DirectedGroup(3)
  // Replica 2 promised 1.1 to a candidate that is gone; 0 knows nothing of it.
  group.campaign(1)
  group.deliver(ofType('preVote'))
  group.deliver(ofType('preVoteReply'))
  group.sync(1)
  group.deliver(item => item.to === 2 && ofType('prepare')(item))
  group.sync(2)
  group.drop(() => true)
  group.campaign(0)
  group.settle([0, 2])
  assert.is(group.status(0).role, 'leader')
  assert.is(group.status(0).ballot, '2.0')
})

test('a candidate that has begun to ask for promises has a whole timeout to get them', () => {
  const group = new DirectedGroup(3)
  group.campaign(0)
  group.deliver(ofType('preVote'))
  const replies = group.drop(ofType('preVoteReply'))
  // Its timeout is about 10 s here, of which it has spent the most.
  group.life(0).micros += 10_000_000
  for (const reply of replies) group.inject(reply)
  group.sync(0)
  const before = group.status(0).ballot
  group.drop(() => true)
  group.life(0).micros += 5_000_000
  group.step(0, { type: 'tick' })
  assert.ok(group.wire.some(ofType('prepare')), 'it still asks')
  assert.is(group.status(0).ballot, before)
  group.settle()
  assert.is(group.status(0).role, 'leader')
})

test('a replica that has lost its leader campaigns at once when a lagging candidate asks it', () => {
  const group = withLaggard()
  group.pass(10, [0, 1])
  wait(group, 500)
  group.campaign(2)
  group.deliver(item => item.to === 1 && ofType('preVote')(item))
  group.step(1, { type: 'tick' })
  assert.is(group.status(1).role, 'candidate')
  group.settle([1, 2])
  assert.is(group.status(1).role, 'leader')
  group.pass(100, [1, 2])
  assert.is(group.life(2).machine.log, 'xxxxx')
})

test('a candidate that catches up during its pre-vote wins that election', () => {
  const group = withLaggard()
  group.campaign(2)
  group.pass(10, [0, 1])
  // Replica 1 has only just lost the leader: it refuses the pre-vote, and does not campaign.
  group.pass(200, [1, 2])
  assert.equal([group.status(2).role, group.life(2).machine.log], ['candidate', 'xxxxx'])
  group.pass(500, [1, 2])
  assert.equal([group.status(2).role, group.status(2).ballot], ['leader', '2.2'])
})

test('a lost request for decided slots is repeated soon, then ever later', () => {
  const group = led(1)
  group.request(0, 'x')
  group.settle([0, 1])
  const asked: number[] = []
  for (let ms = 0; ms < 3_000; ms += 10) {
    wait(group, 10)
    group.step(0, { type: 'tick' })
    group.deliver(ofType('heartbeat'))
    group.step(2, { type: 'tick' })
    if (group.wire.some(ofType('fetch'))) asked.push(ms)
    group.drop(() => true)
  }
  const pauses = asked.slice(1).map((ms, index) => ms - (asked[index] ?? 0))
  assert.equal(pauses.slice(0, 4), [100, 200, 400, 500])
})

test('a replica that has just promised gives that candidate time to win, to avoid a livelock', () => {
  const group = new DirectedGroup(3)
  group.campaign(0)
  group.deliver(ofType('preVote'))
  group.deliver(ofType('preVoteReply'))
  group.sync(0)
  // Its prepare has arrived at 2, whose promise is lost; 1 knows nothing of it.
  group.deliver(item => item.to === 2 && ofType('prepare')(item))
  group.drop(() => true)
  group.life(1).micros += 30_000_000
  group.step(1, { type: 'tick' })
  group.settle([1, 2])
  assert.is(group.status(1).role, 'candidate', 'nobody grants it a pre-vote')
  group.life(0).micros += 50_000
  group.step(0, { type: 'tick' })
  group.settle([0, 2])
  assert.is(group.status(0).role, 'leader')
  assert.is(group.status(0).ballot, '1.0')
})

test.run()
