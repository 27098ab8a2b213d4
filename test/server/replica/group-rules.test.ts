// A group adopts a new cluster version at one slot of its log, and only once no older release can
// start on its data.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { DirectedGroup, elect, ofType } from '../../support/core/directed-group.ts'

const test = suite('cluster version of a group')
const NEWEST = RULES.length - 1

/** Three replicas that have written `a`; 0 leads. */
function group(settings: ConstructorParameters<typeof DirectedGroup>[1] = {}): DirectedGroup {
  const made = new DirectedGroup(3, settings)
  elect(made, 0, [1, 2])
  made.settle()
  made.request(0, 'a')
  made.settle()
  return made
}

/** New rules are wanted: all say that they know them, and mark their logs. The leader has not heard so. */
function mark(made: DirectedGroup): void {
  made.request(0, 'rules')
  made.deliver(ofType('rules'))
  for (const replica of [1, 2]) made.sync(replica)
  made.deliver(ofType('rulesTold'))
  made.deliver(ofType('rules'))
  for (const replica of [0, 1, 2]) made.sync(replica)
}

function rulesOf(made: DirectedGroup): readonly number[] {
  return [0, 1, 2].map(replica => made.status(replica).rules.current)
}

function ranBy(made: DirectedGroup, replica: number): string {
  return made.life(replica).machine.ranBy.join('')
}

test('a new cluster version applies from one slot on, on all replicas and after a restart', () => {
  const made = group()
  made.request(0, 'rules')
  made.pass(100)
  assert.equal(rulesOf(made), [NEWEST, NEWEST, NEWEST])
  made.request(0, 'b')
  made.pass(100)
  made.restart(1)
  made.pass(1_000)
  for (const replica of [0, 1, 2])
    assert.is(ranBy(made, replica), `6${NEWEST}`, `replica ${replica}`)
})

test('a command in flight is applied under the cluster version of its slot', () => {
  const made = group()
  mark(made)
  made.request(0, 'b')
  made.deliver(ofType('rulesTold'))
  made.request(0, 'c')
  made.pass(100)
  for (const replica of [0, 1, 2])
    assert.is(ranBy(made, replica), `66${NEWEST}`, `replica ${replica}`)
})

test('a member that is away is waited for, unless it was given up', () => {
  const made = group()
  made.request(0, 'rules')
  made.pass(5_000, [0, 1])
  assert.equal(rulesOf(made), [6, 6, 6])
  made.request(0, 'rules 2')
  made.pass(1_000, [0, 1])
  assert.equal(rulesOf(made), [NEWEST, NEWEST, 6])
  assert.is(made.life(2).core.marked, 6)
  made.pass(2_000)
  assert.equal(rulesOf(made), [NEWEST, NEWEST, NEWEST], 'it comes back')
  assert.is(made.life(2).core.marked, NEWEST, 'and what it learned has marked its log')
})

test('a new group needs a majority for its version, and no more', () => {
  const made = group()
  made.older.add(1)
  made.restart(1)
  made.request(0, 'rules new')
  made.pass(2_000, [0, 1])
  assert.is(made.life(0).core.marked, 6, 'its only follower is not turned away')
  made.pass(2_000, [0, 2])
  assert.equal(rulesOf(made), [NEWEST, 6, NEWEST])
})

test('a member that lost its disk does not block an upgrade once its old incarnation is surely gone', () => {
  const made = group({ replaceAfter: 2_000_000 })
  made.restart(2, true)
  made.request(0, 'rules')
  made.pass(1_000)
  assert.equal(rulesOf(made), [6, 6, 6])
  made.pass(3_000)
  assert.equal(rulesOf(made), [NEWEST, NEWEST, NEWEST])
  made.pass(3_000)
  assert.is(made.status(2).role, 'follower')
})

test('a member of an older release is waited for', () => {
  const made = group()
  made.older.add(1)
  made.restart(1)
  made.request(0, 'rules')
  made.pass(5_000)
  assert.equal(rulesOf(made), [6, 6, 6])
  const marks = [0, 1, 2].map(replica => made.life(replica).core.marked)
  assert.equal(marks, [6, 6, 6], 'and is not turned away')
  made.older.clear()
  made.restart(1)
  made.pass(5_000)
  assert.equal(rulesOf(made), [NEWEST, NEWEST, NEWEST])
})

test('a marked log is not opened by an older release, and keeps its mark in each new segment', () => {
  const made = group()
  made.request(0, 'rules')
  made.settle()
  for (const replica of [0, 1, 2]) {
    const kept = made.life(replica).core.durableState()
    assert.ok(kept.some(record => record.type === 'marked' && record.rules === NEWEST))
  }
  made.older.add(2)
  assert.throws(
    () => made.restart(2),
    new RegExp(`this log needs cluster version ${NEWEST}, but this release supports only up to 6`),
  )
})

test('the next leader goes on with a change that was begun', () => {
  const made = group()
  mark(made)
  made.drop(() => true)
  elect(made, 1, [2])
  made.pass(2_000, [1, 2])
  assert.equal(rulesOf(made).slice(1), [6, 6], 'who led before may yet be of another release')
  made.pass(2_000)
  assert.equal(rulesOf(made), [NEWEST, NEWEST, NEWEST])
})

test('a snapshot brings its cluster version, and is not installed before the log is marked', () => {
  const made = group({ retainedSlots: 2, retainedBytes: 100 })
  made.request(0, 'rules 2')
  made.pass(1_000, [0, 1])
  for (const letter of 'bcdefgh') {
    made.request(0, letter)
    made.pass(100, [0, 1])
  }
  for (const replica of [0, 1]) {
    made.step(replica, { type: 'flushed', slot: made.status(replica).slots.applied })
  }
  made.pass(5_000)
  const types = made.life(2).records.map(({ type }) => type)
  const kept = types.filter(type => type === 'marked' || type === 'installed')
  assert.equal(kept, ['marked', 'installed'])
  made.request(0, 'i')
  made.pass(100)
  assert.is(ranBy(made, 2).at(-1), String(NEWEST))
})

test.run()
