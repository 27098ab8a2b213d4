import '../../support/steady-clock.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HEARTBEAT_MS } from '../../../server/base/limits.ts'
import { Turns } from '../../../server/node/turns.ts'
import { every } from '../../../server/process/aligned-timer.ts'
import { systemClock } from '../../../server/process/clock.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('chores')
runInVirtualTime(test)

test('chores keep their periods, and one that is stopped by another does not run', async () => {
  const runs = { short: 0, long: 0, stopped: 0 }
  const stops = [
    every(100, () => runs.short++, 100),
    every(750, () => runs.long++, 750),
    every(500, () => stops[3](), 500),
    every(500, () => runs.stopped++, 500),
  ]
  await sleep(3_050)
  for (const stop of stops) stop()
  assert.equal(runs, { short: 30, long: 4, stopped: 0 })
})

test('a process that heartbeats wake does all its chores in their turns', async () => {
  const turns = new Turns(systemClock)
  let isTurnDue = false
  const step = () => {
    isTurnDue = false
  }
  const stepper = { alarmAt: Number.POSITIVE_INFINITY, step }
  turns.join(stepper)
  const beats = setInterval(() => {
    isTurnDue = true
    turns.schedule(stepper)
  }, HEARTBEAT_MS - 5)
  const runs = []
  const stops = [750, 1_000].map(ms => every(ms, () => runs.push(isTurnDue), ms))
  await sleep(6_100)
  clearInterval(beats)
  for (const stop of stops) stop()
  assert.equal(runs, Array(8 + 6).fill(true))
})

test('a chore runs once after a stall, and not again at once', async () => {
  const times = []
  const stop = every(100, () => times.push(performance.now()), 100)
  for (const end = performance.now() + 390; performance.now() < end;);
  await sleep(150)
  stop()
  assert.is(times.length, 2)
  assert.ok(times[1] - times[0] >= 50)
})

test.run()
