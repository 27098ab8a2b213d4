// Load balancers, supervisors and people rely on readiness. It ends when a group has had no leader
// for as long as an election takes, returns with the leader, and holds otherwise.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ELECTION_TIMEOUT_MAX_MS, HEARTBEAT_MS } from '../../../server/base/limits.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { DirectedGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('readiness')
const { electionMax } = DEFAULT_SETTINGS
/** A heartbeat may have left just before the silence, and a step comes every 10 ms here. */
const SILENCE_MS = ELECTION_TIMEOUT_MAX_MS + HEARTBEAT_MS + 20

function led(count: number): DirectedGroup {
  const group = new DirectedGroup(count, { electionMax })
  group.campaign(0)
  group.settle()
  group.pass(1_000)
  assert.equal(ready(group), Array(count).fill(true))
  return group
}

const ready = (group: DirectedGroup) => group.lives.map((_, id) => group.status(id).isReady)

test('a follower whose leader and other peers are gone is not ready, and is again at once', () => {
  const group = led(3)
  group.pass(ELECTION_TIMEOUT_MAX_MS - HEARTBEAT_MS, [2])
  assert.is(group.status(2).isReady, true, 'an election may yet be won')
  group.pass(2 * HEARTBEAT_MS + 20, [2])
  assert.is(group.status(2).isReady, false)
  group.pass(60_000, [2])
  assert.is(group.status(2).isReady, false)
  for (let ms = 0; !group.status(2).isReady; ms += 10) {
    assert.ok(ms < 4 * ELECTION_TIMEOUT_MAX_MS, 'it stays away')
    group.pass(10)
  }
})

test('a leader without a quorum is not ready, one with a quorum is', () => {
  const group = led(5)
  group.pass(10_000, [0, 1, 2])
  assert.equal(ready(group).slice(0, 3), [true, true, true])
  group.pass(SILENCE_MS, [0, 1])
  assert.is(group.status(0).isReady, false)
  group.pass(SILENCE_MS, [0, 1])
  assert.is(group.status(1).isReady, false, 'its leader stepped down, and nobody followed')
})

test('a replica alone in its group is ready forever', () => {
  const group = led(1)
  group.pass(10_000)
  assert.equal(ready(group), [true])
})

test('readiness holds during a leadership transfer with slots in flight', () => {
  const group = led(3)
  group.step(0, { type: 'handOver' })
  for (let ms = 0; ms < 2_000; ms += 10) {
    const leader = group.lives.findIndex((_, id) => group.status(id).role === 'leader')
    if (leader >= 0) group.request(leader, 'x')
    group.deliver(ofType('accept'))
    assert.equal(ready(group), [true, true, true], `after ${ms} ms`)
    group.pass(10)
    assert.equal(ready(group), [true, true, true], `after ${ms} ms`)
  }
  assert.ok(group.life(0).machine.log.length > 100)
})

test('a stall of the local process does not count as silence of the leader', () => {
  const group = led(3)
  for (const life of group.lives) life.micros += 5_000_000
  assert.is(group.status(1).isReady, true, 'what came meanwhile was not read yet')
  group.pass(10)
  assert.is(group.status(1).isReady, true)
})

test('a follower that misses much is not ready until it has caught up', () => {
  const group = led(3)
  group.pass(2_000, [0, 1])
  group.request(0, 'x')
  group.pass(10, [0, 1])
  group.step(2, { type: 'tick' })
  assert.is(group.status(2).isReady, false)
  const isEntries = ofType('entries', 'accept')
  for (let ms = 0; ms < 500; ms += 10) {
    for (const life of group.lives) life.micros += 10_000
    for (const id of [0, 1, 2]) group.step(id, { type: 'tick' })
    group.settle(undefined, item => item.to === 2 && isEntries(item))
    assert.is(group.status(2).isReady, false, 'it hears its leader, and lacks a slot')
  }
  group.pass(500)
  assert.is(group.status(2).isReady, true)
})

test.run()
