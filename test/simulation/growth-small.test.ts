import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { superlinearCosts } from './traffic.ts'

const test = suite('traffic of small clusters')

test('bytes per configuration and per idle second grow no faster than 4 and 12 groups', async () => {
  assert.equal(await superlinearCosts([4, 12]), [])
})

test.run()
