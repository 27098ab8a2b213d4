// A replica whose store is backlogged, or that has more decided slots than one step applies.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ELECTION_TIMEOUT_MAX_MS } from '../../../server/base/limits.ts'
import { DirectedGroup, ofType, passLosing } from '../../support/core/directed-group.ts'

const test = suite('apply lag')

function led(settings = {}) {
  const group = new DirectedGroup(3, settings)
  group.campaign(0)
  group.settle()
  group.pass(50)
  return group
}

function setBacklogged(group, replica, isBacklogged) {
  group.life(replica).store.isBacklogged = isBacklogged
  return group.step(replica, { type: 'tick' })
}

function write(group, count, among?) {
  for (let left = count; left > 0; left--) {
    group.request(0, 'x')
    group.settle(among)
  }
  group.pass(50, among)
}

test('a read waits for the slots that were decided when it arrived', () => {
  for (const path of ['quorum', 'lease', 'voucher']) {
    const group = led({ readPath: path === 'lease' ? path : 'quorum' })
    const read = () =>
      group.request(0, path === 'voucher' ? group.life(1).core.vouchFor('read') : 'read')
    group.request(0, 'a')
    setBacklogged(group, 0, true)
    const early = read()
    group.pass(50)
    assert.equal([group.life(0).machine.log, group.life(1).machine.log], ['', 'a'])
    const late = read()
    group.pass(50)
    assert.equal([group.replies.get(early)?.log, group.replies.has(late)], ['', false], path)
    setBacklogged(group, 0, false)
    assert.is(group.replies.get(late).log, 'a', path)
  }
})

test('a backlogged leader keeps leading, and proposes nothing until the backlog ends', () => {
  const group = led()
  const { wakeAt, isGathering } = setBacklogged(group, 0, true)
  assert.equal([wakeAt - group.life(0).micros, isGathering], [5000, false])
  const id = group.request(0, 'a')
  group.pass(1000)
  assert.equal([group.status(0).role, group.status(0).waiting.commands], ['leader', 1])
  setBacklogged(group, 0, false)
  group.settle()
  assert.is(group.replies.get(id).log, 'a')
})

test('a leader whose store stalls steps down, and redirects its confirmed reads', () => {
  const group = led({ electionMax: ELECTION_TIMEOUT_MAX_MS * 1000 })
  group.request(0, 'a')
  setBacklogged(group, 0, true)
  group.settle()
  const id = group.request(0, 'read')
  group.pass(3 * ELECTION_TIMEOUT_MAX_MS + 20)
  assert.equal([group.status(0).role, group.replies.get(id).type], ['follower', 'notLeader'])
})

test('a backlogged follower votes until its log is full, and catches up later', () => {
  const group = led({ retainedSlots: 5 })
  setBacklogged(group, 1, true)
  write(group, 3, [0, 1])
  assert.is(group.life(0).machine.log, 'xxx')
  write(group, 30)
  const { decided, applied } = group.status(1).slots
  assert.is(decided - applied, 6)
  setBacklogged(group, 1, false)
  group.pass(500)
  assert.is(group.life(1).machine.log.length, 33)
})

test('a backlog pauses a snapshot, which then continues', () => {
  const group = led({ retainedSlots: 2, snapshotChunkBytes: 1 })
  write(group, 10, [0, 1])
  const cursors = []
  const noteFetch = item => {
    if (!ofType('snapshotFetch')(item)) return false
    if (cursors.push(item.message.cursor) === 1) setBacklogged(group, 2, true)
    return false
  }
  passLosing(group, 4000, noteFetch)
  assert.equal(cursors, [''])
  setBacklogged(group, 2, false)
  passLosing(group, 50, noteFetch)
  assert.is(cursors.lastIndexOf(''), 0)
  assert.is(group.life(2).machine.log.length, 10)
})

test('a long catch-up waits for an overdue flush, and then continues', () => {
  const group = led({ fetchBytes: 1 })
  const isForAbsent = item => item.to === 2
  for (let left = 10; left > 0; left--) {
    group.request(0, 'x')
    passLosing(group, 20, isForAbsent)
  }
  group.life(2).store.isFlushBehind = true
  passLosing(group, 500, ofType('accept'))
  assert.is(group.life(2).machine.log, 'x')
  group.life(2).store.isFlushBehind = false
  passLosing(group, 50, ofType('accept'))
  assert.is(group.life(2).machine.log.length, 10)
})

test('a step applies one slice, and asks for another turn', () => {
  for (const [limits, slice] of [
    [{ applyCommands: 4 }, 4],
    [{ applyBytes: 1 }, 1],
  ]) {
    const group = led(limits)
    setBacklogged(group, 1, true)
    write(group, 12)
    for (let applied = slice; applied <= 12; applied += slice) {
      const { isGathering } = setBacklogged(group, 1, false)
      assert.equal([group.life(1).machine.log.length, isGathering], [applied, applied < 12])
    }
  }
})

test.run()
