// A few seeds with machines. `npm run sim -- --machines` runs many more, and test/mutants/machines.ts shows that each of
// its checks can fail.

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { addResult, noTotals } from '../totals.ts'
import { runMachinesSeed } from './run-seed.ts'
import { COMMON } from './sometimes.ts'

const SEEDS = 12

test('a cluster of machines heals itself under drawn faults, and comes to rest', async () => {
  const totals = noTotals()
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = await runMachinesSeed(seed)
    assert.is(result.violation, null, `seed ${seed}`)
    assert.ok(result.operations > 0, `seed ${seed}: clients got something done`)
    addResult(totals, result)
  }
  assert.equal(
    COMMON.filter(name => totals.counters[name] === undefined),
    [],
  )
})

test('the same seed gives the same run of machines', async () => {
  const [first, second] = [await runMachinesSeed(3), await runMachinesSeed(3)]
  assert.is(first.traceHash, second.traceHash)
  assert.equal([...first.counters], [...second.counters])
})

test.run()
