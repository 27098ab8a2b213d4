import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { momentOf } from '../../../../ops/procedures/restore/moment.ts'

const test = suite('restore --at')

const NOW = Date.parse('2026-10-26T23:30:00Z')
const utc = 'UTC'
const berlin = 'Europe/Berlin'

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
    ['2026-10-25 02:30 CEST', berlin, '25T00:30'],
    ['2026-10-25 02:30 CET', berlin, '25T01:30'],
    ['2026-10-25 03:30 local', berlin, '25T02:30'],
    ['2026-10-26 09:02 -0500', berlin, '26T14:02'],
    ['2026-10-26T14:02:03.456Z', berlin, '26T14:02:03.456'],
    ['20261026T140203.456Z', berlin, '26T14:02:03.456'],
    ['10 minutes ago', berlin, '26T23:20'],
    ['14:02 UTC+2', utc, '26T12:02'],
    ['yesterday 2:02pm GMT-5:30', berlin, '25T19:32'],
    ['2026-10-20 UTC+2', utc, '19T22:00'],
    ['14:02 Europe/Berlin', utc, '26T13:02'],
    ['2026-10-24 14:02 europe/berlin', utc, '24T12:02'],
    ['yesterday 14:02 America/Argentina/Buenos_Aires', berlin, '25T17:02'],
    ['14:02 Etc/GMT+2', utc, '26T16:02'],
    ['86400 secs', berlin, '25T23:30'],
    ['1 week ago', berlin, '19T23:30'],
    ['Mon Oct 26 14:02:03 UTC 2026', berlin, '26T14:02:03'],
    ['Sun Oct  4 14:02:03 CEST 2026', berlin, '04T12:02:03'],
    ['Mon Oct 26 02:02:03 PM EDT 2026', 'America/New_York', '26T18:02:03'],
    ['Mon 26 Oct 2026 02:02:03 PM CET', berlin, '26T13:02:03'],
    ['Mon 26 Oct 14:02:03 -03 2026', utc, '26T17:02:03'],
    ['Mon Oct 26 14:02:03 IST 2026', 'Asia/Kolkata', '26T08:32:03'],
    ['Mon Oct 26 14:02:03 2026 +0100', utc, '26T13:02:03'],
    ['Mon, 26 Oct 2026 14:02:03 +0100', utc, '26T13:02:03'],
    ['2026-10-26T14:02:03,456000000+01:00', utc, '26T13:02:03.456'],
    [`@${NOW / 1000}`, berlin, '26T23:30'],
    [String(NOW / 1000), berlin, '26T23:30'],
  ]) {
    assert.equal(momentOf(text, NOW, zone), Date.parse(`2026-10-${expected}Z`), text)
  }
})

test('a time that would have to be guessed is refused', () => {
  assert.throws(() => momentOf('14:02', NOW, berlin), /"14:02 local" or "14:02 UTC"/)
  assert.throws(() => momentOf('Mon Oct 26 14:02:03 2026', NOW, berlin), /needs a time zone/)
  assert.throws(() => momentOf('2026-10-25 02:30 local', NOW, berlin), /occurs twice/)
  assert.throws(() => momentOf('14:02 CEST', NOW, berlin), /CEST is not this machine's zone/)
  assert.throws(() => momentOf('14:02 CST', NOW, utc), /CST is not this machine's zone/)
  assert.throws(() => momentOf('6mo ago', NOW, utc), /6mo is ambiguous/)
  assert.throws(() => momentOf('2026-10-27 14:02', NOW, utc), /in the future/)
  for (const text of [
    '',
    '1402',
    'yesterday',
    '10/11/2026',
    '14:02 +99:99',
    '14:02 Europe/Atlantis',
    '25:00 Europe/Berlin',
    'Mon Feb 30 14:02:03 UTC 2026',
    '25:00',
    '2026-02-30',
    '13pm',
  ]) {
    assert.throws(() => momentOf(text, NOW, utc), /--at must be/, text)
  }
})

test.run()
