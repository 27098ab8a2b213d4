// How long a plan says that its moves will take.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { forecastOf } from '../../../server/shardmaster/changes/forecast.ts'
import type { Pace } from '../../../server/shardmaster/changes/sizes.ts'

const test = suite('forecasts')
const IDLE = { bytesPerSecond: 100, pauseMicros: 0 }
const BUSY = { bytesPerSecond: 10, pauseMicros: 0, hasClients: true }

/** Of shards of 1,000 bytes that go from group 1 to these. */
function secondsOf(takers: readonly number[], paces: Readonly<Record<number, Pace>>) {
  const moves = takers.map((to, shard) => ({ shard, from: 1, to, keys: 1, bytes: 1_000 }))
  return forecastOf(moves, { paceOf: gid => paces[gid] ?? null })?.seconds
}

test('shards for one destination move in sequence, and the last deletion is counted', () => {
  assert.is(secondsOf([2], { 1: IDLE }), 15)
  assert.is(secondsOf([2, 2, 2], { 1: IDLE }), 35)
  assert.is(secondsOf([2, 3, 4], { 1: IDLE }), 15)
})

test('a move is as slow for the clients of its destination as for those of its source', () => {
  assert.is(secondsOf([2], { 1: IDLE, 2: IDLE }), 15)
  assert.is(secondsOf([2], { 1: IDLE, 2: BUSY }), 150)
  assert.is(secondsOf([2], { 1: BUSY, 2: IDLE }), 150)
  assert.is(
    secondsOf([2], { 1: BUSY, 2: { ...BUSY, bytesPerSecond: 1 } }),
    150,
    'the giver knows best',
  )
})

test.run()
