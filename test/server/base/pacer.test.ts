// The pacer's control law, and how it divides its rate.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type BulkKind, Pacer, RATE_MAX, RATE_MIN } from '../../../server/base/pacer.ts'

const test = suite('pacer')
const SECOND = 1e6
const STEP = { bytes: 64 * 1024 }

/** A pacer after 5 s of requests, of which every `lateEvery`th has queued for a second. */
function after(perSecond: number, lateEvery: number): Pacer {
  const pacer = new Pacer()
  for (let count = 0; count < 5 * perSecond; count++)
    pacer.onRequest(count % lateEvery === 0 ? SECOND : 0, (count * SECOND) / perSecond)
  return pacer
}

/** What each greedy worker gets in 20 s beside late clients, in multiples of the floor. */
function shares(...kinds: readonly BulkKind[]): readonly number[] {
  const pacer = after(1_000, 1)
  const workers = kinds.map(kind => ({ kind, nextAt: 0, bytes: 0 }))
  for (let now = 5 * SECOND; now < 25 * SECOND; now += 1_000) {
    pacer.onRequest(SECOND, now)
    for (const worker of workers.filter(({ nextAt }) => nextAt <= now)) {
      worker.nextAt = pacer.spend(worker.kind, STEP, now)
      worker.bytes += STEP.bytes
    }
  }
  return workers.map(({ bytes }) => Number((bytes / 20 / RATE_MIN).toFixed(2)))
}

test('only many late requests lower the rate', () => {
  const rates = [after(2, 1), after(30, 1), after(10_000, 100), after(100, 1), after(10_000, 20)]
  assert.equal(
    rates.map(pacer => pacer.rateAt(5 * SECOND)),
    [RATE_MAX, RATE_MAX, RATE_MAX, RATE_MIN, RATE_MIN],
  )
})

test('the full rate is back a second after the clients have left', () => {
  const pacer = after(1_000, 1)
  assert.equal([pacer.rateAt(6 * SECOND), pacer.hasBusyClients(6 * SECOND)], [RATE_MAX, false])
})

test('kinds share the floor equally, and so do the workers of one kind', () => {
  assert.equal(shares('move'), [1])
  assert.equal(shares('move', 'move', 'backup'), [0.25, 0.25, 0.5])
})

test('a repair goes first, and the other work keeps its floor', () => {
  assert.equal(shares('repair', 'move'), [8, 1])
  const idle = new Pacer()
  idle.spend('repair', STEP, 0)
  assert.equal([idle.rateOf('move', 0), idle.rateOf('move', SECOND)], [RATE_MIN, RATE_MAX])
})

test('a worker that never pauses delays the others by seconds at most', () => {
  const pacer = after(1_000, 1)
  for (let step = 0; step < 10_000; step++) pacer.spend('move', STEP, 5 * SECOND)
  assert.ok(pacer.spend('move', STEP, 5 * SECOND) < 8 * SECOND)
})

test('work is held at the floor only while it runs', () => {
  const pacer = after(1_000, 1)
  assert.not(pacer.isHeld(5 * SECOND))
  pacer.spend('move', STEP, 5 * SECOND)
  assert.ok(pacer.isHeld(5 * SECOND))
})

test.run()
