import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Allowance, PERIOD_MS } from './allowance.ts'

const test = suite('allowance of CPU time')

/** The CPU time of a machine that runs in steps of `stepMs` whenever it may. */
function usedMs(allowance: Allowance, { periods, stepMs }): number {
  let used = 0
  for (let period = 0; period < periods; period++) {
    for (; !allowance.isSpent; used += stepMs) allowance.spend(stepMs)
    allowance.onPeriod()
  }
  return used
}

test('a busy machine gets its quota, however late its use is noticed', () => {
  for (const stepMs of [1, 10, 70]) {
    const excessMs = usedMs(new Allowance(0.25), { periods: 100, stepMs }) - 25 * PERIOD_MS
    assert.ok(excessMs >= 0 && excessMs < stepMs, `${excessMs} ms more in steps of ${stepMs} ms`)
  }
})

test('an idle machine saves nothing up', () => {
  const allowance = new Allowance(0.25)
  for (let period = 0; period < 100; period++) allowance.onPeriod()
  assert.is(usedMs(allowance, { periods: 1, stepMs: 1 }), 0.25 * PERIOD_MS)
})

test.run()
