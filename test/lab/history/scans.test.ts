// The checker of lists and counts accepts what they guarantee, and nothing less.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { findAnomalyWithScans, type ScanRecord } from './scans.ts'
import type { TransactionRecord } from './transactions.ts'

const test = suite('checker of lists and counts')

const X = { key: 'x', version: 1, value: 'a' }
const Y = { key: 'y', version: 1, value: 'a' }
const [BEFORE, DURING, AFTER] = [0, 12, 30]

/** Creates both keys between 10 and 20. */
function creation(outcome: TransactionRecord['outcome'] = 'done'): TransactionRecord {
  const returnedAt = outcome === 'unknown' ? Number.POSITIVE_INFINITY : 20
  const writes = [X, Y].map(entry => ({ ...entry, version: null }))
  return { client: 'writer', calledAt: 10, returnedAt, outcome, reads: [], writes }
}

function scan(calledAt: number, found: ScanRecord['found']): ScanRecord {
  return { client: 'reader', calledAt, returnedAt: calledAt + 1, keys: ['x', 'y'], found }
}

test('a scan sees all of an earlier transaction, none of a later one, and any part of a concurrent one', () => {
  for (const [outcome, at, sizes] of [
    ['done', BEFORE, [0]],
    ['done', DURING, [0, 1, 2]],
    ['done', AFTER, [2]],
    ['refused', AFTER, [0]],
    ['unknown', AFTER, [0, 1, 2]],
  ] as const) {
    const fits = (found: ScanRecord['found']) =>
      findAnomalyWithScans([creation(outcome)], [scan(at, found)]) === null
    assert.equal([0, 1, 2, 3].filter(fits), sizes, `count, ${outcome}, ${at}`)
    const listed = [0, 1, 2, 3].filter(size => fits([X, Y, Y].slice(0, size)))
    assert.equal(listed, sizes, `list, ${outcome}, ${at}`)
  }
})

test('once a part of a transaction was seen, a later list has all of it', () => {
  const scans = [scan(DURING, [X]), scan(DURING + 2, [X])]
  assert.match(findAnomalyWithScans([creation()], scans), 'read y (0)')
})

test('a list with a value that was replaced before it began is found', () => {
  const writes = [{ key: 'x', version: null, value: 'b' }]
  const update = { ...creation(), calledAt: 21, returnedAt: 22, reads: [X], writes }
  assert.match(findAnomalyWithScans([creation(), update], [scan(AFTER, [X, Y])]), 'read x (1)')
})

test.run()
