// How a source forecasts the rate of its next move.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { USUAL_PACES } from '../../../../server/base/limits.ts'
import { RateEstimator } from '../../../../server/shardkv/handoff/rate-estimator.ts'
import { Throttle } from '../../../../server/shardkv/handoff/throttle.ts'

const test = suite('rate estimator')
const SECOND = 1e6

test('moves with and without client load are forecast separately', () => {
  const rest = new Throttle()
  const paces = new RateEstimator(rest)
  assert.equal(paces.at(0), USUAL_PACES.idle)
  paces.note(0, { bytesPerSecond: 90_000_000, pauseMicros: 3_000 })
  rest.onRequest(SECOND)
  assert.equal(paces.at(SECOND), { ...USUAL_PACES.busy, hasClients: true })
  paces.note(SECOND, { bytesPerSecond: 3_000, pauseMicros: 9_000 })
  paces.note(SECOND, null)
  paces.note(SECOND, { bytesPerSecond: 6_000, pauseMicros: 6_000 })
  assert.equal(paces.at(SECOND), { bytesPerSecond: 4_000, pauseMicros: 8_000, hasClients: true })
  assert.equal(paces.at(5 * SECOND), { bytesPerSecond: 90_000_000, pauseMicros: 3_000 })
})

function busyAfter(answers: readonly number[]): RateEstimator {
  const rest = new Throttle()
  rest.onRequest(0)
  const paces = new RateEstimator(rest)
  for (const micros of answers) paces.noteRoundTrip(micros)
  return paces
}

test('a first move under client load is forecast by how quickly followers answer', () => {
  const [quick, slow] = [busyAfter([0, 1_000, 0]).at(0), busyAfter([3_000]).at(0)]
  assert.is(Math.round(quick.bytesPerSecond / slow.bytesPerSecond), 3)
  assert.is(slow.pauseMicros, 3 * quick.pauseMicros)
  assert.equal(busyAfter([1_000]).at(5 * SECOND), USUAL_PACES.idle)
})

test('one stall changes a forecast little, and a measured move outweighs follower latencies', () => {
  const paces = busyAfter([1_000, 200_000])
  assert.ok(paces.at(0).pauseMicros < 2 * busyAfter([1_000]).at(0).pauseMicros)
  paces.note(0, { bytesPerSecond: 3_000, pauseMicros: 9_000 })
  assert.is(paces.at(0).bytesPerSecond, 3_000)
})

test('a forecast follows answers that stay slower', () => {
  const slowed = busyAfter([1_000, ...Array(40).fill(3_000)])
  assert.ok(slowed.at(0).pauseMicros > 0.9 * busyAfter([3_000]).at(0).pauseMicros)
})

test.run()
