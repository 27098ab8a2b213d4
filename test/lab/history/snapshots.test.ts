// The checkers on histories with planted torn snapshots.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { checkHistory } from './checker.ts'
import { findAnomalyWithScans } from './scans.ts'
import { findMalformedSnapshot, withSnapshotGets, withSnapshots } from './snapshots.ts'
import { findAnomaly } from './transactions.ts'

const test = suite('snapshots in a history')
const during = { client: 'reader', calledAt: 10, returnedAt: 90 }
const entries = versions =>
  Object.entries(versions).map(([key, version]) => ({ key, version, value: String(version) }))
const snapshot = (versions, covers = () => true) => ({
  ...during,
  covers,
  found: entries(versions),
})
const anomalyOf = (history, ...snapshots) => findAnomaly(withSnapshots(history, snapshots))

function write(calledAt, versions) {
  const call = { client: 'writer', calledAt, returnedAt: calledAt + 5 }
  return { ...call, outcome: 'done', reads: [], writes: entries(versions) }
}

test('half of a transaction passes as a list, and fails as a snapshot', () => {
  const history = [write(0, { a: 1, b: 1 }), write(20, { a: 2, b: 2 })]
  for (const a of [1, 2]) {
    for (const b of [1, 2]) {
      const list = { ...during, keys: ['a', 'b'], found: entries({ a, b }) }
      assert.is(findAnomalyWithScans(history, [list]), null)
      assert.is(anomalyOf(history, snapshot({ a, b })) === null, a === b)
    }
  }
})

test('a key that is left out counts as read absent, unless it is outside the range', () => {
  const history = [write(20, { a: 1, b: 1 })]
  assert.is(anomalyOf(history, snapshot({})), null)
  assert.match(anomalyOf(history, snapshot({ a: 1 })), 'read b (0)')
  assert.is(
    anomalyOf(
      history,
      snapshot({ a: 1 }, key => key === 'a'),
    ),
    null,
  )
})

test('a snapshot cannot show a write without one that had returned before it', () => {
  const history = [write(20, { a: 1 }), write(30, { b: 1 })]
  assert.is(anomalyOf(history, snapshot({ a: 1 })), null)
  assert.ok(anomalyOf(history, snapshot({ b: 1 })))
})

test('two snapshots cannot order concurrent writes differently', () => {
  const history = [write(20, { a: 1 }), write(20, { b: 1 })]
  assert.is(anomalyOf(history, snapshot({ b: 1 })), null)
  assert.ok(anomalyOf(history, snapshot({ a: 1 }), snapshot({ b: 1 })))
})

test('a snapshot is a get in the history of each single key', () => {
  const action = { op: 'put', value: '1', condition: { type: 'none' } }
  const put = { ...write(0, {}), key: 'a', action, outcome: { type: 'ok', value: '', version: 1 } }
  assert.is(checkHistory(withSnapshotGets([put], [snapshot({ a: 1 })])).type, 'linearizable')
  assert.is(checkHistory(withSnapshotGets([put], [snapshot({})])).type, 'illegal')
})

test('a wrong sum, and a key out of range, are found', () => {
  const check = one => findMalformedSnapshot([one], { keys: ['a', 'b'], sum: 3 })
  assert.is(check(snapshot({ a: 1, b: 2 })), null)
  assert.match(check(snapshot({ a: 1 })), 'accounts of 1')
  assert.match(check(snapshot({ a: 1 }, () => false)), 'out of range')
})

test.run()
