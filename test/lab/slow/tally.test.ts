import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DEADLINE_MS, isServed, parsePhases, Tally } from './tally.ts'

const test = suite('tally of an open loop')

function tallyOf({ good, failed }: { good: number; failed: number }): Tally {
  const tally = new Tally()
  for (let put = 1; put <= good; put++) tally.note({ lagMs: 1, latencyMs: 20 * put, failure: null })
  for (let put = 1; put <= failed; put++)
    tally.note({ lagMs: 1, latencyMs: 1, failure: `refused at port ${put}` })
  return tally
}

test('phases are pairs of a rate and seconds, both above 0', () => {
  assert.equal(parsePhases('100:15,2000:5'), [
    { rate: 100, seconds: 15 },
    { rate: 2000, seconds: 5 },
  ])
  for (const text of ['', '100', '0:15', '100:0', '100:15,', '1:2:3', 'a:b'])
    assert.is(parsePhases(text), null, text)
})

test('quick failures do not improve a percentile', () => {
  const cells = (good: number) => tallyOf({ good, failed: 100 - good }).cells()
  assert.equal(cells(100), ['100', '100 %', '50 %', '1000', '1980', '1'])
  assert.equal(cells(60), ['100', '60 %', '50 %', '1000', '-', '1'])
})

test('one failure in many shows in the share', () => {
  const tally = new Tally()
  for (let put = 0; put < 30_000; put++)
    tally.note({ lagMs: 0, latencyMs: 1, failure: put === 0 ? 'refused' : null })
  assert.is(tally.cells()[1], '99.9 %')
})

test('a success after the deadline is a failure, and like failures are counted together', () => {
  const tally = tallyOf({ good: 0, failed: 2 })
  tally.note({ lagMs: 0, latencyMs: DEADLINE_MS + 1, failure: null })
  assert.equal(tally.reasons(), ['2 × refused at port 1', '1 × succeeded after its deadline'])
})

test('99 % must succeed in the first phase and in the last, and any share between them', () => {
  const enough = tallyOf({ good: 99, failed: 1 })
  const tooFew = tallyOf({ good: 98, failed: 1 })
  assert.ok(isServed([enough, tooFew, enough]))
  assert.not(isServed([tooFew, enough, enough]))
  assert.not(isServed([enough, enough, tooFew]))
})

test.run()
