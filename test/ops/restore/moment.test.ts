import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { momentOf } from '../../../ops/restore/moment.ts'

const test = suite('restore --at')

const NOW = Date.parse('2026-10-26T23:30:00Z')
const utc = () => 0
const berlin = at => (at < Date.parse('2026-10-25T01:00:00Z') ? 2 : 1) * 3_600_000

test('times are read as people type them and as the product prints them', () => {
  for (const [text, zone, expected] of [
    ['14:02', utc, '26T14:02'],
    ['23:45', utc, '25T23:45'],
    [' 2:02 PM', utc, '26T14:02'],
    ['12am', utc, '26T00:00'],
    ['yesterday at 14:02:30', utc, '25T14:02:30'],
    ['2026-10-20', utc, '20T00:00'],
    ['2026-10-20 UTC', berlin, '20T00:00'],
    ['14:02 UTC', berlin, '26T14:02'],
    ['14:02 local', berlin, '26T13:02'],
    ['yesterday 14:02 local', berlin, '26T13:02'],
    ['yesterday 14:02+01:00', utc, '26T13:02'],
    ['2026-10-24 14:02 local', berlin, '24T12:02'],
    ['2026-10-25 02:30 local', berlin, '25T00:30'],
    ['2026-10-25 03:30 local', berlin, '25T02:30'],
    ['2026-10-26 09:02 -0500', berlin, '26T14:02'],
    ['2026-10-26T14:02:03.456Z', berlin, '26T14:02:03.456'],
    ['20261026T140203.456Z', berlin, '26T14:02:03.456'],
    ['10 minutes ago', berlin, '26T23:20'],
    [String(NOW / 1000), berlin, '26T23:30'],
  ]) {
    assert.equal(momentOf(text, NOW, zone), Date.parse(`2026-10-${expected}Z`), text)
  }
})

test('a time that would have to be guessed is refused', () => {
  assert.throws(() => momentOf('14:02', NOW, berlin), /"14:02 local" or "14:02 UTC"/)
  assert.throws(() => momentOf('2026-10-27 14:02', NOW, utc), /in the future/)
  for (const text of [
    '',
    '1402',
    'yesterday',
    '10/11/2026',
    '14:02 CST',
    '25:00',
    '2026-02-30',
    '13pm',
  ]) {
    assert.throws(() => momentOf(text, NOW, utc), /--at must be/, text)
  }
})

test.run()
