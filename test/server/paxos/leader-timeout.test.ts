// How long followers wait for a silent leader: less if it was in constant contact before.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  BUSY_MS,
  ELECTION_SOON_MAX_MS,
  ELECTION_TIMEOUT_MIN_MS,
  HEARTBEAT_BUSY_MS,
  HEARTBEAT_MS,
  STEADY_MS,
} from '../../../server/base/limits.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { DirectedGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('leader timeout')

const ALL = [0, 1, 2]
const FOLLOWERS = [1, 2]
/** For asking twice, promising, and steps of 10 ms. */
const ELECTION_MS = 60

function groupOfThree(): DirectedGroup {
  const { electionMax, steady } = DEFAULT_SETTINGS
  return new DirectedGroup(3, { electionMax, steady })
}

function led(): DirectedGroup {
  const group = groupOfThree()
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

test('a leader that was in constant contact is replaced soon after it falls silent', () => {
  const group = led()
  work(group, STEADY_MS + 100)
  assert.ok(untilReplaced(group) <= ELECTION_SOON_MAX_MS + ELECTION_MS)
})

test('a leader that was recently late gets the full timeout', () => {
  const group = led()
  work(group, STEADY_MS + 100)
  group.pass(HEARTBEAT_MS, FOLLOWERS)
  work(group, STEADY_MS - 500)
  assert.ok(untilReplaced(group) >= ELECTION_TIMEOUT_MIN_MS)
})

test('the successor of a leader that was replaced for mere lateness gets the full timeout', () => {
  const group = led()
  work(group, STEADY_MS + 100)
  assert.ok(untilReplaced(group) <= ELECTION_SOON_MAX_MS + ELECTION_MS)
  group.pass(500)
  const next = group.status(2).role === 'leader' ? 2 : 1
  const others = ALL.filter(replica => replica !== next)
  group.request(next, 'x')
  group.settle()
  assert.ok(untilReplaced(group, others) >= ELECTION_TIMEOUT_MIN_MS)
})

test('a leader that sends only heartbeats gets the full timeout', () => {
  const group = led()
  work(group, STEADY_MS + 100)
  group.pass(BUSY_MS + 1_000)
  assert.ok(untilReplaced(group) >= ELECTION_TIMEOUT_MIN_MS)
})

test('idle heartbeats are due at multiples of their interval, whenever the last write was', () => {
  const group = led()
  for (const ms of [30, 70]) {
    work(group, ms)
    group.pass(BUSY_MS + 1_000)
    assert.is(group.step(0, { type: 'tick' }).wakeAt % (HEARTBEAT_MS * 1000), 0)
  }
})

test('a follower that was cut off itself does not call its leader late', () => {
  const group = led()
  work(group, STEADY_MS + 100)
  work(group, ELECTION_TIMEOUT_MIN_MS + 100, [0, 2])
  work(group, 500)
  assert.ok(untilReplaced(group) <= ELECTION_SOON_MAX_MS + ELECTION_MS)
})

test('before any leader was heard, elections use the full timeout', () => {
  const group = groupOfThree()
  group.pass(STEADY_MS + 100, [0])
  group.told.length = 0
  group.pass(5_000, [0])
  const events = group.told.flatMap(told => told.events)
  const tries = events.filter(({ type }) => type === 'electionLost').length
  assert.ok(tries > 0 && tries <= 5_000 / ELECTION_TIMEOUT_MIN_MS, `${tries} tries`)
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
