// Which of the waiting long polls end, and when.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KEYSPACE_POLLS_MAX } from '../../../../server/base/limits.ts'
import { Polls } from '../../../../server/shardkv/keyspaces/polls.ts'

const test = suite('long polls of keyspaces')
const SECOND = 1_000_000

function start() {
  const state = { servedChanges: 0, recovery: { epoch: 0 } }
  const polls = new Polls(state)
  const ended = (micros: number, isLeader = true) =>
    polls.takeEnded({ now: { micros }, isLeader }).map(({ id }) => id)
  return { state, polls, ended }
}

test('a change ends the polls of its keyspace, and the time ends the others', () => {
  const { polls, ended } = start()
  polls.add(1, { id: 7 }, 50_000, 1 * SECOND)
  polls.add(2, { id: 8 }, 50_000, 2 * SECOND)
  polls.add(3, { id: 8 }, 5_000, 2 * SECOND)
  polls.add(4, { id: 9 }, 50_000, 3 * SECOND)
  polls.onChanged(7)
  assert.equal([ended(3 * SECOND), ended(7 * SECOND - 1), ended(7 * SECOND)], [[1], [], [3]])
  assert.equal([polls.wakeAt, ended(50 * SECOND)], [50 * SECOND, [2, 4]])
  assert.is(polls.wakeAt, Number.POSITIVE_INFINITY)
})

test('all polls end with the leadership, a change of the served shards, or a new epoch', () => {
  const { state, polls, ended } = start()
  for (const change of [
    () => (state.servedChanges += 1),
    () => (state.recovery.epoch += 1),
    null,
  ]) {
    polls.add(1, { id: 7 }, 50_000, 0)
    assert.equal(ended(0), [])
    change?.()
    assert.equal(ended(0, change !== null), [1])
  }
})

test('polls that a front has abandoned make room after 5 s', () => {
  const { polls, ended } = start()
  for (let id = 1; id <= KEYSPACE_POLLS_MAX; id++) assert.ok(polls.add(id, { id }, 50_000, 0))
  assert.not.ok(polls.add(0, { id: 1 }, 50_000, 4 * SECOND))
  assert.ok(polls.add(0, { id: 1 }, 50_000, 5 * SECOND))
  assert.is(ended(5 * SECOND).length, KEYSPACE_POLLS_MAX)
})

test.run()
