import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Alarm } from '../../../server/process/clock.ts'

const test = suite('alarm')

/** Runs `work` with timers that are counted; returns how many were set. */
function timersOf(work: () => void): number {
  const { setTimeout: real } = globalThis
  let count = 0
  const counting = (...given: Parameters<typeof real>) => {
    count += 1
    return real(...given)
  }
  Object.assign(globalThis, { setTimeout: counting })
  try {
    work()
  } finally {
    Object.assign(globalThis, { setTimeout: real })
  }
  return count
}

test('an earlier deadline moves the alarm; a later one only if it would wake for nothing', () => {
  const alarm = new Alarm(() => {})
  const set = (at: number, now: number): number => timersOf(() => alarm.set(at, now))
  assert.is(set(100_000, 0), 1)
  assert.is(set(3_000, 10), 1, 'sooner')
  assert.is(set(100_000, 1_000), 1, 'much later')
  assert.is(set(130_000, 10_000), 0, 'hardly later')
  assert.is(set(Number.POSITIVE_INFINITY, 20_000), 0, 'never')
  alarm.clear()
})

test('ten reads per millisecond move the alarm only a few times in ten milliseconds', () => {
  const alarm = new Alarm(() => {})
  const count = timersOf(() => {
    for (let now = 0; now < 10_000; now += 100) {
      alarm.set(now + 3_000, now)
      alarm.set(now + 100_000, now + 50)
    }
  })
  assert.ok(count > 0 && count < 20, `${count} timers`)
  alarm.clear()
})

test('an alarm fires at its time', async () => {
  const startedAt = performance.now()
  await new Promise<void>(done => new Alarm(done).set(20_000, 0))
  assert.ok(performance.now() - startedAt >= 19)
})

test.run()
