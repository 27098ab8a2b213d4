// An error from a transaction's callback counts only if its reads were consistent at one moment.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type AtomicResult, type Check, transact } from '../../../server/client/atomic/atomic.ts'
import { ShardglassError } from '../../../server/client/problem.ts'

const test = suite('a transaction whose callback throws')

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

test('a transaction restarts if it read one key before a change and another after it', async () => {
  assert.equal([await order(10), written.length], ['ordered', 1])
})

test('an error thrown on a consistent state reaches the caller, and nothing is written', async () => {
  assert.equal([await order(11), written.length], ['Error: there is only 10', 0])
})

test('if the reads cannot be validated, that failure is thrown, with what the work threw as its cause', async () => {
  const timeout = new ShardglassError({ code: 'timeout', detail: 'late', outcome: 'unknown' })
  const clerk = { ...accounts(), atomic: () => Promise.reject(timeout) }
  const missing = new Error('money is missing')
  const audit = async transaction => {
    if (Number(await transaction.get('a')) + Number(await transaction.get('b')) !== 10)
      throw missing
  }
  const error = await transact(clerk, audit, {}, 10_000).catch(thrown => thrown)
  assert.equal([error.code, error.outcome], ['timeout', 'not_applied'])
  assert.is(error.cause, missing)
})

test.run()
