import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LearnedTimeout } from '../../../server/base/learned-timeout.ts'

const test = suite('learned timeout')
const create = () => new LearnedTimeout({ minMs: 500, maxMs: 8_000 })

test('quick responses keep the shortest timeout', () => {
  const timeout = create()
  for (let now = 250; now < 5_000; now += 250) timeout.onWaited(now - 250, now)
  assert.is(timeout.ms(5_000), 500)
})

test('a delay near the timeout lengthens it before any false alarm', () => {
  const timeout = create()
  timeout.onWaited(0, 400)
  assert.is(timeout.ms(400), 800)
})

test('one outage doubles the timeout, however long it is and however many waits it ends', () => {
  const timeout = create()
  for (let since = 0; since < 60_000; since += 1_000) timeout.onWaited(since, 60_000)
  assert.is(timeout.ms(60_000), 1_000)
})

test('a peer that stays slow is soon given more time than it needs, up to the limit', () => {
  for (const [delayMs, expectedMs] of [
    [2_200, 4_400],
    [6_000, 8_000],
  ]) {
    const timeout = create()
    let now = 0
    for (let wait = 0; wait < 20; wait++, now += delayMs) timeout.onWaited(now, now + delayMs)
    assert.is(timeout.ms(now), expectedMs)
  }
})

test('quick responses do not erase a stall, but time does', () => {
  const timeout = create()
  timeout.onWaited(0, 500)
  for (let now = 501; now < 600; now++) timeout.onWaited(now - 1, now)
  assert.ok(timeout.ms(600) > 990)
  assert.is(timeout.ms(10_500), 500)
})

test.run()
