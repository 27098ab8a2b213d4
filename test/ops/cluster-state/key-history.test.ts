import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { joinRecoveries, reachText, summaryText } from '../../../ops/cluster-state/key-history.ts'

const test = suite("the text of a key's history")

test('a time that no leader could correct is marked', () => {
  for (const token of [null, 'billing']) {
    const entries = [{ type: 'write', op: 'put', atMs: 1e12, token }]
    const history = { entries, next: null, retention: { ageMsMax: 1e6, oldestMs: 1e12 } }
    for (const text of [summaryText(history), reachText(history)])
      assert.equal(text.includes('log time'), token === null, text)
  }
})

test('the history reaches back to its oldest row, even if the archive stored that later', () => {
  const entries = [{ type: 'write', op: 'put', atMs: 1e12, token: 'billing' }]
  const retention = { ageMsMax: 1e6, oldestMs: 1e12 + 60_000 }
  assert.match(reachText({ entries, retention }), /^reaches back to 2001-09-09.01:46:40 /)
})

test('a restore is one gap, but recoveries with a write between them are two', () => {
  const gap = (fromMs, toMs) => ({ type: 'gap', reason: 'recovery', writes: null, fromMs, toMs })
  const [put, restore] = ['put', 'restore'].map(op => ({ type: 'write', op }))
  assert.deepEqual(joinRecoveries([gap(3, 4), restore, gap(1, 2), put]), [gap(1, 4), restore, put])
  assert.deepEqual(joinRecoveries([gap(3, 4), gap(1, 2)]), [gap(1, 4)])
  assert.deepEqual(joinRecoveries([gap(3, 4), put, gap(1, 2)]), [gap(3, 4), put, gap(1, 2)])
})

test.run()
