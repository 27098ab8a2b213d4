// A follower measures elapsed time, so that it can advance the group time once it leads.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GroupTime } from '../../../../server/shardkv/kv/group-time.ts'

const test = suite('group time')
const SECOND = 1_000_000
const following = (micros: number) => ({ now: { micros, wallMs: 0 }, isLeader: false })

test('a follower measures anew when a leader that has just started writes the old time again', () => {
  const time = new GroupTime()
  time.advance(5_000, following(0))
  time.advance(5_000, following(3_600 * SECOND))
  assert.is(time.at(3_601 * SECOND), 6_000, 'or a key of that write would end an hour early')
})

test('a time older than the latest does not set the group time back', () => {
  const time = new GroupTime()
  time.advance(5_000, following(0))
  time.advance(4_000, following(SECOND))
  assert.equal([time.latest, time.at(SECOND)], [5_000, 5_000])
})

test('a leader measures on from its own times, and is never behind the log', () => {
  const leading = (micros: number) => ({ ...following(micros), isLeader: true })
  const time = new GroupTime()
  time.advance(5_000, following(0))
  time.advance(6_000, leading(2 * SECOND))
  assert.is(time.at(2 * SECOND), 7_000)
  time.advance(60_000, leading(3 * SECOND))
  assert.is(time.at(4 * SECOND), 61_000, 'or a shard would take a time along that is past')
})

test.run()
