// What the work of a transaction throws counts only where all that it has read was so at one moment.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type AtomicResult, type Check, transact } from '../../../server/client/atomic.ts'

const test = suite('a transaction whose work throws')

/** Two accounts hold 10 together; all of it goes from `b` to `a` after the first read. */
function accounts() {
  let version = 1
  return {
    get: async (key: string) => {
      const isRich = (key === 'b') === (version === 1)
      const entry = { value: Buffer.from(isRich ? '10' : '0'), version }
      version = 2
      return entry
    },
    atomic: async (
      checks: readonly Check[],
      operations: readonly unknown[],
    ): Promise<AtomicResult> => {
      const stale = checks.find(check => check.version !== version)
      written.push(...(stale === undefined ? operations : []))
      return stale === undefined ? { isDone: true } : { isDone: false, key: stale.key, version }
    },
  }
}

const written: unknown[] = []

function order(price: number): Promise<string> {
  return transact(
    accounts(),
    async transaction => {
      transaction.put('order', String(price))
      const sum = Number(await transaction.get('a')) + Number(await transaction.get('b'))
      if (sum < price) throw new Error(`there is only ${sum}`)
      return 'ordered'
    },
    {},
    10_000,
  ).catch(String)
}

test.before.each(() => void written.splice(0))

test('it begins anew where it has seen one key before a change and another after it', async () => {
  assert.equal([await order(10), written.length], ['ordered', 1])
})

test('the caller gets what is thrown at a true state, and nothing is written', async () => {
  assert.equal([await order(11), written.length], ['Error: there is only 10', 0])
})

test.run()
