// The `transact` calls of one Clerk take turns on contended keys.

import '../../support/steady-clock.ts'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Transaction, transact } from '../../../server/client/atomic/atomic.ts'
import { CommitTurns } from '../../../server/client/atomic/commit-turns.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'

const test = suite('commit turns')
runInVirtualTime(test)

/** Keys in memory. A commit that writes the key `stuck` waits for `unstick`, and then fails. */
class Store {
  readonly entries = new Map<string, { value: Buffer; version: number }>()
  readonly turns = new CommitTurns()
  sent = 0
  unstick = (): void => undefined

  async get(key: string) {
    await nextTurn()
    return this.entries.get(key) ?? null
  }

  async atomic(checks, operations) {
    const version = ++this.sent
    if (operations.some(({ key }) => key === 'stuck')) {
      await new Promise<void>(resolve => {
        this.unstick = resolve
      })
      throw new Error('unreachable')
    }
    await nextTurn()
    const failed = checks.find(one => (this.entries.get(one.key)?.version ?? 0) !== one.version)
    if (failed) return { isDone: false, ...failed }
    for (const { key, value } of operations) this.entries.set(key, { value, version })
    return { isDone: true }
  }

  /** Increments the keys, and resolves to the number of runs. */
  async increment(keys: readonly string[], options = {}, turns = this.turns): Promise<number> {
    let runs = 0
    const work = async (t: Transaction) => {
      runs += 1
      await Promise.all(keys.map(async key => t.put(key, `${Number(await t.get(key)) + 1}`)))
    }
    await transact(this, work, options, 60_000, turns)
    return runs
  }

  count(key: string): number {
    return Number(this.entries.get(key)?.value)
  }
}

const updates = (...keys: string[]) => keys.map(key => ({ key, version: 1 }))

test('calls on the same keys send one commit each, and run at most twice', async () => {
  const store = new Store()
  const pairs = Array.from({ length: 30 }, (_, at) => ['abc'[at % 3], 'bca'[at % 3]])
  const runs = await Promise.all(pairs.map(keys => store.increment(keys)))
  assert.equal([store.sent, Math.max(...runs)], [30, 2])
  assert.equal(
    [...'abc'].map(key => store.count(key)),
    [20, 20, 20],
  )
})

test('the calls of two Clerks lose no update', async () => {
  const store = new Store()
  const clerks = [new CommitTurns(), new CommitTurns()]
  await Promise.all(
    Array.from({ length: 20 }, (_, at) => store.increment(['a'], {}, clerks[at % 2])),
  )
  assert.is(store.count('a'), 20)
})

test('a call passes a stuck commit without running again', async () => {
  const store = new Store()
  const stuck = store.increment(['a', 'stuck']).catch(error => error.message)
  await until('the commit is sent', () => store.sent === 1)
  assert.is(await store.increment(['a']), 1)
  store.unstick()
  assert.is(await stuck, 'unreachable')
})

test('an aborted wait sends nothing, and neither it nor a failed commit keeps a key', async () => {
  const store = new Store()
  const stuck = store.increment(['a', 'stuck']).catch(() => undefined)
  const abort = new AbortController()
  await nextTurn()
  const waiting = store.increment(['a'], { signal: abort.signal }).catch(error => error)
  for (let turn = 0; turn < 5; turn++) await nextTurn()
  abort.abort()
  const { code, outcome } = await waiting
  assert.equal([code, outcome, store.sent], ['aborted', 'not_applied', 1])
  store.unstick()
  await stuck
  assert.equal(store.turns, new CommitTurns())
})

test('a key goes to the oldest waiter whose other keys are free', () => {
  const turns = new CommitTurns()
  const all = ['a', 'b', 'ab', 'a', 'a'].map(keys => turns.request(updates(...keys), 10_000))
  turns.end(all[0])
  turns.end(all[0])
  assert.is(all.map(({ state }) => state).join(), 'ended,granted,waiting,granted,waiting')
  for (const turn of all) turns.end(turn)
  assert.equal(turns, new CommitTurns())
})

test('a call with little time left stops waiting, and a turn that is kept passes on', async () => {
  const turns = new CommitTurns()
  const all = [10_000, 40, 10_000].map(leftMs => turns.request(updates('a'), leftMs))
  await all[1].waited
  assert.is(all.map(({ state }) => state).join(), 'granted,ended,waiting')
  await all[2].waited
  assert.is(all.map(({ state }) => state).join(), 'ended,ended,granted')
  turns.end(all[2])
})

test.run()
