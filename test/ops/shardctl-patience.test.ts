// How long shardctl waits for what takes long.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { bytesComing } from '../../ops/cluster-view.ts'
import { Patience } from '../../ops/shardctl/patience.ts'

const test = suite('shardctl --wait')

/** The minute in which it gives up, where something gets further in each of the first twenty. */
function minuteOfGivingUp(waitSeconds?: string): number {
  let minute = 0
  const patience = new Patience(waitSeconds, () => minute * 60_000)
  for (; !patience.isOver(); minute++) patience.note(String(Math.min(minute, 20)))
  return minute
}

test('it waits while things get further, and five minutes more', () => {
  assert.is(minuteOfGivingUp(), 25)
})

test('a time that is given holds, whatever gets further', () => {
  assert.is(minuteOfGivingUp('600'), 10)
})

test('parts of shards and of snapshots are progress, and what clients write is none', () => {
  const shards = [
    { phase: 'awaited', bytes: 20 },
    { phase: 'serving', bytes: 4_000 },
  ]
  const views = [{ machine: { shards } }, { snapshot: { bytes: 300 } }, null].map(status => {
    return { url: '', status, error: null }
  })
  assert.is(bytesComing(views), 320)
})

test.run()
