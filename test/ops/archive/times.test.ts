import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as pages from '../../../dashboard/views/format.ts'
import { endOf, timeOf } from '../../../ops/archive/times.ts'
import { durationText, timeText } from '../../../ops/cluster-state/format.ts'
import { durationOf } from '../../../server/base/duration.ts'
import * as fc from '../../support/property.ts'

const test = suite('times')
const HOUR = 3_600e6
const NOON = Date.UTC(2026, 10, 25, 12) * 1000
const at = (hours: number, minutes = 0, seconds = 0) =>
  Date.UTC(2026, 10, 25, hours, minutes, seconds) * 1000

test('a time is in UTC unless it names a zone, wherever the process runs', () => {
  const rows: readonly (readonly [string, number])[] = [
    ['2026-11-25T10:42', at(10, 42)],
    ['2026-11-25 10:42', at(10, 42)],
    ['2026-11-25  10:42:01', at(10, 42, 1)],
    ['2026-11-25t10:42:00z', at(10, 42)],
    ['2026-11-25 10:42 utc', at(10, 42)],
    ['2026-11-25 10:42 GMT', at(10, 42)],
    ['2026-11-25T10:42+01:00', at(9, 42)],
    ['2026-11-25 10:42 -0530', at(16, 12)],
    ['2026-11-25 10:42+01', at(9, 42)],
    ['2026-11-25+10:42:00+UTC', at(10, 42)],
    ['2026-11-25+10:42', at(10, 42)],
    ['2026-11-25', at(0)],
    ['2026-11-24 24:00', at(0)],
    ['Wed, 25 Nov 2026 10:42:00 GMT', at(10, 42)],
    ['Wed Nov 25 10:42:00 AM +01 2026', at(9, 42)],
    ['2026-11-25 10:42 UTC+2', at(8, 42)],
    ['2026-11-25 10:42 Europe/Berlin', at(9, 42)],
    ['10:42 Asia/Kolkata', at(5, 12)],
    [' 2026-11-25 ', at(0)],
  ]
  const zone = process.env.TZ
  for (const place of ['UTC', 'America/New_York', 'Asia/Kolkata']) {
    process.env.TZ = place
    for (const [text, micros] of rows) assert.is(timeOf(text, NOON), micros, `${text} in ${place}`)
  }
  if (zone === undefined) delete process.env.TZ
  else process.env.TZ = zone
})

test('a time without a date is the last one, and the first one after its start', () => {
  assert.is(timeOf('10:42', NOON), at(10, 42))
  assert.is(timeOf('12:00', NOON), NOON)
  assert.is(timeOf('12:00:01', NOON), at(12, 0, 1) - 24 * HOUR)
  assert.is(timeOf('23:15 UTC', NOON), at(23, 15) - 24 * HOUR)
  assert.is(timeOf('13:30+02:00', NOON), at(11, 30))
  assert.is(timeOf('00:30 +0200', NOON), at(22, 30) - 24 * HOUR)
  assert.is(endOf('12:30', at(11), NOON), at(12, 30))
  assert.is(endOf('11:30', at(11), NOON), at(11, 30))
  assert.is(endOf('1h', at(11, 30), NOON), at(11), 'what ends before it begins is told as it is')
})

test('a time ago has units as people write them', () => {
  const ago: readonly (readonly [string, number])[] = [
    ['90s', 90e6],
    ['2h', 2 * HOUR],
    ['7d', 7 * 24 * HOUR],
    ['30M', HOUR / 2],
    ['1H30M', 1.5 * HOUR],
    ['2w', 14 * 24 * HOUR],
    ['1 year ago', 365 * 24 * HOUR],
    ['1 h', HOUR],
    ['-1h', HOUR],
    ['1h30m', 1.5 * HOUR],
    ['1.5 hours ago', 1.5 * HOUR],
    ['2 Days Ago', 48 * HOUR],
  ]
  for (const [text, micros] of ago) assert.is(timeOf(text, NOON), NOON - micros, text)
})

test('numbers since 1970 are told apart by their length', () => {
  for (const digits of ['1795689600', '1795689600000', '1795689600000000', '1795689600000000000']) {
    assert.is(timeOf(digits, 0), 1_795_689_600e6, digits)
  }
  assert.is(timeOf('1795689600.25', 0), 1_795_689_600.25e6)
  assert.is(timeOf('0', 0), 0)
})

test('text that is not a time is refused', () => {
  const texts = [
    '',
    ' ',
    '1y6M',
    '1 month ago',
    '-5',
    '1e9',
    'yesterday',
    '2026-13-45',
    '2026-02-30',
    '25:00',
  ]
  const more = ['2026-11-25 10:61', '1h 2', '5 constructor', '1 toString', 'h', '2026-11-25 1h']
  for (const text of [...texts, ...more, '1h '.repeat(40)]) {
    assert.is(timeOf(text, NOON), null, text)
  }
  for (const text of ['5', '', '1y 6M', '6mo']) assert.is(durationOf(text), null, text)
})

test('every printed time can be parsed back', async () => {
  const micros = fc.integer({ min: 1e15, max: 4e15 })
  await fc.assert(
    fc.property(micros, moment => {
      const ms = Math.floor(moment / 1e3) * 1e3
      assert.is(timeOf(timeText(moment), 0), moment)
      assert.is(timeOf(String(moment), 0), moment)
      assert.is(timeOf(new Date(ms / 1e3).toISOString(), 0), ms)
      assert.is(timeOf(pages.time(ms / 1e3), 0), Math.floor(moment / 1e6) * 1e6)
      assert.is(timeOf(pages.clock(ms / 1e3), ms), ms)
    }),
  )
  const lengths = fc.integer({ min: 0, max: 40 * 24 * HOUR })
  await fc.assert(
    fc.property(lengths, length => {
      for (const write of [durationText, pages.micros]) {
        const text = write(length)
        assert.is(write(durationOf(text) ?? -1), text)
      }
    }),
  )
  assert.is(timeOf(pages.ago(0, 500), NOON), NOON)
  assert.is(timeOf(pages.ago(0, 372_000), NOON), NOON - 372e6)
})

test.run()
