// What the callback of `transact` can do with its transaction.

import * as assert from 'node:assert/strict'
import { suite } from 'uvu'
import { transact } from '../../../server/client/atomic/atomic.ts'
import type { Transaction } from '../../../server/client/atomic/transaction.ts'

const test = suite('transactions of the Clerk')

/** Runs `work` over a store in which only `old` exists, at version 7; returns the commit. */
async function commitOf(work: (transaction: Transaction) => unknown, options = {}) {
  let commit = null
  const get = async key => (key === 'old' ? { value: Buffer.from('v'), version: 7 } : null)
  const atomic = async (checks, operations) => {
    commit = { checks, operations }
    return { isDone: true }
  }
  await transact({ get, atomic }, async t => work(t), options, 60_000)
  return commit
}

test('a buffer can be reused as soon as put has returned', async () => {
  const { operations } = await commitOf(t => {
    const buffer = Buffer.from('A')
    t.put('a', buffer)
    t.put('b', buffer.fill('B'))
  })
  assert.deepEqual(
    operations.map(({ value }) => String(value)),
    ['A', 'B'],
  )
})

test('changing a value that was read does not change the next read', async () => {
  await commitOf(async t => {
    const first = await t.get('old')
    first.fill('x')
    assert.equal(String(await t.get('old')), 'v')
  })
})

test("a read of the transaction's own write returns the bytes of any typed array", async () => {
  await commitOf(async t => {
    t.put('a', Uint16Array.of(0x4141))
    assert.equal(String(await t.get('a')), 'AA')
  })
})

test('a condition is checked at commit, even if a later write replaces its write', async () => {
  const { checks } = await commitOf(t => {
    t.put('old', '1', { condition: { ifVersion: 7 } })
    t.put('old', '2')
  })
  assert.deepEqual(checks, [{ key: 'old', version: 7 }])
  const stale = commitOf(t => t.delete('old', { condition: { ifVersion: 6 } }))
  await assert.rejects(stale, { code: 'condition-failed', outcome: 'not_applied' })
})

test('conditions see the earlier writes of their transaction', async () => {
  await commitOf(t => {
    t.delete('old')
    assert.throws(() => t.put('old', '0', { condition: { ifPresent: true } }), /condition-failed/)
    t.put('old', '1', { condition: { ifAbsent: true } })
    assert.throws(() => t.put('old', '2', { condition: { ifAbsent: true } }), /condition-failed/)
  })
})

test('keepTtl keeps what an earlier write of the transaction has left', async () => {
  const { operations } = await commitOf(t => {
    t.put('a', '1', { ttlMs: 5 })
    t.delete('old')
    for (const key of ['a', 'old']) t.put(key, '2', { keepTtl: true })
  })
  assert.deepEqual(operations, [
    { op: 'put', key: 'a', value: '2', ttlMs: 5 },
    { op: 'put', key: 'old', value: '2' },
  ])
})

test('unknown and misplaced options are refused', async () => {
  await assert.rejects(
    commitOf(t => t.put('a', '1', { ttl: 5 })),
    /no option "ttl"/,
  )
  await assert.rejects(
    commitOf(t => t.delete('a', { ttlMs: 5 })),
    /no option "ttlMs"/,
  )
  await assert.rejects(
    commitOf(t => t.put('a', '1', { timeoutMs: 5 })),
    /option of transact/,
  )
  await assert.rejects(
    commitOf(t => t.get('a', { consistency: 'stale' })),
    /no options/,
  )
})

test('a write after the callback has returned throws and is not lost in silence', async () => {
  const escaped = []
  await commitOf(t => escaped.push(t))
  assert.throws(() => escaped[0].put('a', '1'), /has ended/)
})

test('a deadline or an abort ends a transaction whose callback never returns', async () => {
  const hang = () => new Promise(() => {})
  await assert.rejects(commitOf(hang, { timeoutMs: 20 }), {
    code: 'timeout',
    outcome: 'not_applied',
  })
  const control = new AbortController()
  const { signal } = control
  const running = commitOf(hang, { signal })
  control.abort()
  await assert.rejects(running, { code: 'aborted', outcome: 'not_applied' })
  await assert.rejects(
    commitOf(() => assert.fail('it ran'), { signal }),
    { code: 'aborted' },
  )
})

test.run()
