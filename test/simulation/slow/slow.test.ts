// Throttled processes under a burst of calls. `npm run sim -- --slow` runs many more seeds.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { sized } from '../../support/size.ts'
import { Quota } from '../overload/quota.ts'
import { playSeed } from '../play.ts'

const test = suite('slow processes')

test('a process runs for its share of each period, and saves nothing up', () => {
  const quota = new Quota(0.1)
  assert.is(quota.spend(0, 4_000), 4_000)
  assert.is(quota.spend(1_000, 4_000), 7_000, 'behind the earlier work')
  assert.is(quota.spend(50_000, 3_000), 51_000, 'partly in the next period')
  assert.is(quota.spend(1_000_000, 25_000), 205_000)
})

test('a throttled cluster serves a burst, recovers from it, and holds few elections', async () => {
  for (let seed = 1; seed <= sized(3, 40); seed++) {
    const { violation } = await playSeed(seed, {
      isSingle: false,
      isLight: true,
      isSlow: true,
      seconds: 8,
    })
    assert.is(violation, null, `seed ${seed}`)
  }
})

test.run()
