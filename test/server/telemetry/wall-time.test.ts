import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { systemClock } from '../../../server/process/clock.ts'
import { WallTime } from '../../../server/telemetry/traces/wall-time.ts'

const test = suite('wall time of traces')

/** Wall time comes cut off to whole ms; the truth is 1.7 ms after the monotonic time, plus `set`. */
function note(time: WallTime, micros: number, set = 0): void {
  time.note({ micros, wallMs: Math.floor((micros + 1_700 + set) / 1000) })
}

test('of many pairs of clock readings, the one with the least delay is used', () => {
  const time = new WallTime()
  for (let micros = 0; micros < 50_000; micros += 137) note(time, micros)
  const error = time.of(1_000_000) - 1_001_700
  assert.ok(error <= 0 && error > -137, `${error} µs`)
})

test('a clock that was set back is followed within two minutes', () => {
  const time = new WallTime()
  for (let micros = 0; micros < 130_000_000; micros += 9_931) {
    note(time, micros, micros < 1_000_000 ? 0 : -5_000_000)
  }
  assert.ok(Math.abs(time.of(130_000_000) - (130_001_700 - 5_000_000)) < 1_000)
})

test('a measured offset is subtracted, and ends when the clock is set right', () => {
  const time = new WallTime()
  const errorMs = () => Math.round(Math.abs(time.of(0) - 1_700) / 10_000) * 10
  note(time, 0, 600e6)
  assert.is(errorMs(), 600_000)
  time.correct({ offsetMs: 600_001, uncertaintyMs: 2 })
  time.correct({ offsetMs: 600_400, uncertaintyMs: 500 })
  assert.is(errorMs(), 0, 'an imprecise measurement changes nothing')
  note(time, 1e6, 0)
  time.correct({ offsetMs: 40, uncertaintyMs: 2 })
  assert.equal([errorMs(), time.correctionMs], [0, 0])
})

test('a stall between the readings of the two clocks does not move later spans ahead', () => {
  const [{ now }, { hrtime }] = [Date, process]
  const readingsMs = [0, 47, 100, 100]
  Date.now = () => readingsMs.shift()!
  process.hrtime = () => [0, readingsMs.shift()! * 1e6]
  const readings = [systemClock.now(), systemClock.now()]
  Date.now = now
  process.hrtime = hrtime
  const time = new WallTime()
  for (const reading of readings) time.note(reading)
  assert.is(time.offset, 0)
})

test.run()
