import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { superlinearCosts } from './traffic.ts'

const test = suite('traffic of large clusters')

test('bytes per configuration and per idle second grow no faster than 10, 100 and 300 groups', async () => {
  assert.equal(await superlinearCosts([10, 100, 300]), [])
})

test.run()
