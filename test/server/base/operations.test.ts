// The table of operations: what releases have stored and sent must keep its meaning.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { namesByCode } from '../../../server/base/operations.ts'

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

test.run()
