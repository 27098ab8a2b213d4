// The table of operations: what releases have stored and sent must keep its meaning.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { namesByCode, OPERATIONS } from '../../../server/base/operations.ts'
import { RULES } from '../../../server/base/rules.ts'
import { isSupported } from '../../../server/shardkv/kv/operation.ts'

const test = suite('operations')

const RELEASED_CODES = {
  logCode: ['put', 'delete', 'puthash', 'touch', 'add'],
  transactionCode: [undefined, 'put', 'delete', 'add'],
  batchCode: ['get', 'put', 'puthash', 'delete', 'touch', 'add'],
} as const

for (const [column, names] of Object.entries(RELEASED_CODES)) {
  test(`each released ${column} still names its operation`, () => {
    assert.equal(namesByCode(column).slice(0, names.length), names)
  })
}

test('a released cluster version accepts exactly the writes that it was released with', () => {
  const writes = Object.keys(OPERATIONS).filter(op => OPERATIONS[op].logCode !== null)
  const accepted = RULES.slice(0, 4).map(rules => writes.filter(op => isSupported({ op }, rules)))
  const first = ['put', 'puthash', 'delete']
  const later = [...first, 'touch', 'add']
  assert.equal(accepted, [first, first, later, later])
})

test.run()
