// How a source forecasts the rate of its next move.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { USUAL_PACES } from '../../../../server/base/limits.ts'
import { RateEstimator } from '../../../../server/shardkv/handoff/rate-estimator.ts'
import { Transfer } from '../../../../server/shardkv/handoff/transfer.ts'

const test = suite('rate estimator')

test('moves with and without client load are forecast separately', () => {
  const paces = new RateEstimator()
  assert.equal(paces.at('idle'), USUAL_PACES.idle)
  paces.note('idle', { bytesPerSecond: 90_000_000, pauseMicros: 3_000 })
  assert.equal(paces.at('busy'), { ...USUAL_PACES.busy, hasClients: true })
  paces.note('busy', { bytesPerSecond: 3_000, pauseMicros: 9_000 })
  paces.note('busy', null)
  paces.note('busy', { bytesPerSecond: 6_000, pauseMicros: 6_000 })
  assert.equal(paces.at('busy'), { bytesPerSecond: 4_000, pauseMicros: 8_000, hasClients: true })
  assert.equal(paces.at('idle'), { bytesPerSecond: 90_000_000, pauseMicros: 3_000 })
})

test("a small shard's move gives the pause, and leaves the rate as it was", () => {
  const transfer = new Transfer({ config: 2, to: 2, replica: 0, window: undefined }, null, 0)
  transfer.onFreeze(1_000)
  const paces = new RateEstimator()
  paces.note('idle', transfer.rateAt(701_000))
  assert.equal(paces.at('idle'), { ...USUAL_PACES.idle, pauseMicros: 700_000 })
  paces.note('idle', { bytesPerSecond: 3_000, pauseMicros: 100_000 })
  assert.equal(paces.at('idle'), { bytesPerSecond: 3_000, pauseMicros: 500_000 })
})

function busyAfter(answers: readonly number[]): RateEstimator {
  const paces = new RateEstimator()
  for (const micros of answers) paces.noteRoundTrip(micros)
  return paces
}

test('the pause of a first move under client load is forecast by how quickly followers answer', () => {
  const [quick, slow] = [busyAfter([0, 1_000, 0]).at('busy'), busyAfter([3_000]).at('busy')]
  assert.is(slow.pauseMicros, 3 * quick.pauseMicros)
  assert.equal(busyAfter([1_000]).at('idle'), USUAL_PACES.idle)
})

test('one stall changes a forecast little, and a measured move outweighs follower latencies', () => {
  const paces = busyAfter([1_000, 200_000])
  assert.ok(paces.at('busy').pauseMicros < 2 * busyAfter([1_000]).at('busy').pauseMicros)
  paces.note('busy', { bytesPerSecond: 3_000, pauseMicros: 9_000 })
  assert.is(paces.at('busy').bytesPerSecond, 3_000)
})

test('a forecast follows answers that stay slower', () => {
  const slowed = busyAfter([1_000, ...Array(40).fill(3_000)])
  assert.ok(slowed.at('busy').pauseMicros > 0.9 * busyAfter([3_000]).at('busy').pauseMicros)
})

test.run()
