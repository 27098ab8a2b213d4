// How many changes of keys shardctl has in flight, and in which order.

import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Batches } from '../../../server/client/bulk/batches.ts'
import type { Operation } from '../../../server/client/clerk.ts'

const test = suite('pipelined batches')
const MEGABYTE = 'v'.repeat(1024 * 1024)

/** Runs them where a batch takes the longer the more it has. */
async function run(operations: readonly Operation[]) {
  const values = new Map<string, unknown>()
  let underWay = 0
  let most = 0
  const batch = async (given: readonly Operation[]) => {
    underWay += given.length
    most = Math.max(most, underWay)
    for (let left = given.length; left > 0; left -= 100) await turn()
    for (const one of given) values.set(one.key, 'value' in one ? one.value : null)
    underWay -= given.length
    return []
  }
  const batches = new Batches({ batch })
  await batches.add(operations)
  await batches.end()
  return { values, most, done: batches.done }
}

function puts(count: number, value: string): readonly Operation[] {
  return Array.from({ length: count }, (_, index) => ({ op: 'put', key: `k${index}`, value }))
}

test('thousands of small values are in flight at once, and few large ones', async () => {
  const [small, large] = [await run(puts(10_000, 'v')), await run(puts(100, MEGABYTE))]
  assert.equal([small.done, small.most], [10_000, 3_000])
  assert.equal([large.done, large.most], [100, 3])
})

test('the last value of a key wins, whichever batch is quicker', async () => {
  const { values } = await run([...puts(1_000, 'old'), { op: 'put', key: 'k7', value: 'new' }])
  assert.is(values.get('k7'), 'new')
})

test.run()
