// The learned timeouts: how long followers wait for a silent leader, and a leader for its quorum.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  BUSY_MS,
  ELECTION_SPREAD_MS,
  ELECTION_TIMEOUT_LONGEST_MS,
  ELECTION_TIMEOUT_MAX_MS,
  ELECTION_TIMEOUT_MIN_MS,
  HEARTBEAT_BUSY_MS,
  HEARTBEAT_MS,
} from '../../../server/base/limits.ts'
import { DirectedGroup, LEARNED_TIMEOUTS, ofType } from '../../support/core/directed-group.ts'

const test = suite('leader timeout')

const ALL = [0, 1, 2]
const FOLLOWERS = [1, 2]
/** For asking twice, promising, and steps of 10 ms. */
const ELECTION_MS = 60
const SOON_MS = ELECTION_TIMEOUT_MIN_MS + ELECTION_SPREAD_MS + ELECTION_MS
/** A doubled timeout has decayed after this. */
const CALM_MS = 10_500

function led(): DirectedGroup {
  const group = new DirectedGroup(3, LEARNED_TIMEOUTS)
  group.campaign(0)
  group.settle()
  assert.is(group.status(0).role, 'leader')
  return group
}

/** The leader has something to propose every 50 ms, which only some hear. */
function work(group: DirectedGroup, ms: number, among: readonly number[] = ALL): void {
  for (let passed = 0; passed < ms; passed += 50) {
    group.request(0, 'x')
    group.pass(50, among)
  }
  assert.is(group.status(0).role, 'leader')
}

/** How long the followers, left alone, take until one of them leads, ms. */
function untilReplaced(group: DirectedGroup, followers: readonly number[] = FOLLOWERS): number {
  for (let passed = 0; passed < 5_000; passed += 10) {
    if (followers.some(replica => group.status(replica).role === 'leader')) return passed
    group.pass(10, followers)
  }
  throw new Error('nobody leads')
}

/** The leader has been busy for so long that nobody expects its idle heartbeats any more. */
function calm(): DirectedGroup {
  const group = led()
  work(group, 7_000)
  return group
}

function leaderOf(group: DirectedGroup): number {
  return ALL.findIndex(replica => group.status(replica).role === 'leader')
}

const without = (replica: number) => ALL.filter(other => other !== replica)

/** These processes do not run for a while, and their next step is told so. */
function stall(group: DirectedGroup, replicas: readonly number[], ms: number): void {
  for (const life of group.lives) life.micros += ms * 1000
  for (const replica of replicas) group.step(replica, { type: 'tick', stalledMicros: ms * 1000 })
}

test('a leader that was in constant contact is replaced soon after it falls silent', () => {
  assert.ok(untilReplaced(calm()) <= SOON_MS)
})

test('a leader that was late gets longer, until it has been calm for a while', () => {
  for (const calmMs of [500, CALM_MS]) {
    const group = calm()
    group.pass(HEARTBEAT_MS, FOLLOWERS)
    work(group, calmMs)
    assert.is(untilReplaced(group) <= SOON_MS, calmMs === CALM_MS)
  }
})

test('needless elections lengthen the timeout, until stalls of that length cost none', () => {
  const group = calm()
  const wasReplaced = Array.from({ length: 6 }, () => {
    const leader = leaderOf(group)
    group.pass(1_200, without(leader))
    group.step(leader, { type: 'tick', stalledMicros: 1_200_000 })
    group.pass(300)
    return leaderOf(group) !== leader
  })
  assert.is(wasReplaced[0], true)
  assert.equal(wasReplaced.slice(3), [false, false, false])
})

test('an election that fails lengthens the next', () => {
  const group = calm()
  const startedAt: number[] = []
  group.onTold = (_, events) => {
    if (events.some(({ type }) => type === 'electionStarted')) startedAt.push(group.life(0).micros)
  }
  while (startedAt.length < 6) {
    for (const life of group.lives) life.micros += 10_000
    for (const replica of FOLLOWERS) group.step(replica, { type: 'tick' })
    group.settle(FOLLOWERS, ofType('promise'))
  }
  assert.ok(startedAt[5]! - startedAt[4]! > 2 * SOON_MS * 1000, `${startedAt}`)
})

test('a leader that sends only heartbeats gets the time for two of them', () => {
  const group = calm()
  group.pass(BUSY_MS + 1_000)
  const ms = untilReplaced(group)
  assert.ok(ms > SOON_MS && ms < ELECTION_TIMEOUT_MAX_MS, `${ms} ms`)
})

test('a stall of all replicas costs no election, and no request', () => {
  const group = calm()
  const id = group.request(0, 'x')
  stall(group, ALL, 5_000)
  assert.equal(
    ALL.map(replica => group.status(replica).role),
    ['leader', 'follower', 'follower'],
  )
  assert.is(group.step(0).cutOffReply, undefined)
  group.settle()
  assert.is(group.replies.get(id)?.type, 'ok')
})

test('followers that keep stalling still replace a dead leader', () => {
  const group = calm()
  for (let round = 0; round < 2; round++) stall(group, FOLLOWERS, 1_000)
  assert.is(group.status(1).role, 'candidate')
})

test('a leader without a quorum gives up its requests after 500 ms, and steps down later', () => {
  const group = calm()
  group.request(0, 'x')
  group.settle()
  group.pass(490, [0])
  assert.is(group.step(0).cutOffReply, undefined)
  group.pass(10, [0])
  assert.equal([group.step(0).cutOffReply, leaderOf(group)], [{ type: 'unknown' }, 0])
  group.pass(ELECTION_TIMEOUT_MAX_MS - 490, [0])
  assert.is(group.status(0).role, 'follower')
})

test('a hiccup of both followers costs no election, and the next one no request', () => {
  const group = calm()
  const isGivenUp = [1, 2].map(() => {
    group.request(0, 'x')
    group.settle()
    for (const life of group.lives) life.micros += 600_000
    const { cutOffReply } = group.step(0, { type: 'tick' })
    group.settle()
    work(group, 100)
    return cutOffReply !== undefined
  })
  assert.equal(isGivenUp, [true, false])
})

test('idle heartbeats are due at multiples of their interval, whenever the last write was', () => {
  const group = led()
  for (const ms of [30, 70]) {
    work(group, ms)
    group.pass(BUSY_MS + 1_000)
    assert.is(group.step(0, { type: 'tick' }).wakeAt % (HEARTBEAT_MS * 1000), 0)
  }
})

test('a follower of a stalling leader still repeats a lost fetch within a second', () => {
  const group = calm()
  for (let count = 0; count < 4; count++) {
    for (const life of group.lives) life.micros += 1_900_000
    group.step(0, { type: 'tick', stalledMicros: 1_900_000 })
    group.settle()
  }
  group.request(0, 'x')
  group.settle([0, 1])
  group.drop(() => true)
  let fetches = 0
  for (let passed = 0; passed < 4_000; passed += 10) {
    for (const life of group.lives) life.micros += 10_000
    for (const replica of ALL) group.step(replica, { type: 'tick' })
    group.settle(ALL, item => {
      if (ofType('fetch')(item)) fetches += 1
      return ofType('fetch')(item)
    })
  }
  assert.ok(fetches >= 4, `${fetches} fetches`)
})

test('an outage does not lengthen the timeout', () => {
  const group = calm()
  group.request(0, 'x')
  const delayed = group.drop(({ to }) => to === 1)
  work(group, ELECTION_TIMEOUT_LONGEST_MS + 100, [0, 2])
  for (const item of delayed) group.inject(item)
  work(group, 500)
  assert.ok(untilReplaced(group) <= SOON_MS)
})

test('a follower that was cut off from a working leader does not lengthen its timeout', () => {
  const group = calm()
  for (let cuts = 0; cuts < 3; cuts++) {
    work(group, 1_000, without(2))
    work(group, 500)
  }
  assert.ok(untilReplaced(group) <= SOON_MS)
})

test('a leader sends heartbeats more often for a while after a proposal', () => {
  const group = led()
  const beats = (ms: number): number => {
    let count = 0
    for (let passed = 0; passed < ms; passed += 10) {
      for (const life of group.lives) life.micros += 10_000
      group.step(0, { type: 'tick' })
      count += group.wire.filter(ofType('heartbeat')).length / FOLLOWERS.length
      group.settle()
    }
    return count
  }
  work(group, 50)
  assert.ok(Math.abs(beats(BUSY_MS) - BUSY_MS / HEARTBEAT_BUSY_MS) <= 1)
  assert.ok(Math.abs(beats(2_000) - 2_000 / HEARTBEAT_MS) <= 1)
})

test.run()
