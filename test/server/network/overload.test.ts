import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PEER_PING_MS } from '../../../server/base/limits.ts'
import { Overload } from '../../../server/network/overload.ts'

const test = suite('an overloaded process')

function afterTicks(delaysMs: readonly number[], replicas = 4): Overload {
  const overload = new Overload()
  let now = 0
  for (const delayMs of [0, ...delaysMs]) {
    now += PEER_PING_MS + delayMs
    overload.onTick(now, replicas)
  }
  return overload
}

test('an overload takes three recent stalls and several replicas', () => {
  assert.ok(afterTicks([300, 0, 300, 300]).isActive)
  assert.not(afterTicks([5_000, 100, 5_000]).isActive)
  assert.not(afterTicks([300, 300, 300], 3).isActive)
  assert.not(afterTicks([300, 300, 300, ...Array(27).fill(0)]).isActive)
})

test('only an overload rations the searches for a relay', () => {
  const admitted = (overload: Overload) => [0, 1, 5_000].map(now => overload.admitSearch(now))
  assert.equal(admitted(afterTicks([])), [true, true, true])
  assert.equal(admitted(afterTicks([300, 300, 300])), [true, false, true])
})

test.run()
