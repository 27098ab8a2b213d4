// Keys that expire and locks on them, in a cluster whose leaders die and whose shards move.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Clerk } from '../../server/client/clerk.ts'
import { whileShardsMove } from '../support/cluster/churn.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { prepare } from '../support/prepare.ts'
import { sized } from '../support/size.ts'

const test = suite('keys that expire, and locks')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({
    groups: [3, 3],
    shardmasters: sized(1, 3),
    shardmasterFlags: ['--shards', sized('8', '64')],
  })
})
test.after(() => cluster?.stop())

test('no key ends early, and all end, while shards move and leaders die', async () => {
  const clerk = cluster.clerk()
  const TTL_MS = 2_500
  let calls = 0
  const progress = () => Math.floor(calls / 16)
  await whileShardsMove(cluster, { killsLeaders: true, progress }, async () => {
    const keys = Array.from({ length: sized(32, 100) }, (_, index) => `short/${index}`)
    const beganAt = new Map<string, number>()
    for (const key of keys) {
      beganAt.set(key, performance.now())
      await clerk.put(key, 'x', { ttlMs: TTL_MS })
      calls += 1
    }
    const early: string[] = []
    await until('all are gone', async () => {
      for (const key of beganAt.keys()) {
        const isThere = (await clerk.get(key)) !== null
        calls += 1
        if (isThere) continue
        if (performance.now() - (beganAt.get(key) ?? 0) < TTL_MS) early.push(key)
        beganAt.delete(key)
      }
      return beganAt.size === 0
    })
    assert.equal(early, [])
  })
})

/** Adds one in two steps, which nobody else may come between. */
async function count(clerk: Clerk, versions: number[]): Promise<void> {
  const lock = await clerk.lock('counting', { ttlMs: 60_000 })
  const entry = await clerk.get('counter')
  versions.push(lock.version)
  await clerk.put('counter', String(Number(entry?.value ?? 0) + 1))
  assert.not.ok(lock.signal.aborted)
  await lock.release()
}

test('one client holds a lock at a time, each with a higher version', async () => {
  const versions: number[] = []
  await Promise.all(
    [1, 2, 3].map(async () => {
      for (let turn = 0; turn < 10; turn++) await count(cluster.clerk(), versions)
    }),
  )
  assert.is(String((await cluster.clerk().get('counter'))?.value), '30')
  assert.equal(
    versions,
    [...versions].sort((a, b) => a - b),
  )
})

test('a lock whose holder is silent goes to the next, and the holder hears of it', async () => {
  const holder = cluster.clerk()
  const lost = await holder.lock('silent', { ttlMs: 1_000 })
  await holder.close()
  const next = await cluster.clerk().lock('silent', { ttlMs: 1_000 })
  assert.ok(lost.signal.aborted)
  assert.ok(next.version > lost.version)
  await next.release()
})

test('a lock waiter gives up when it is aborted', async () => {
  const lock = await cluster.clerk().lock('busy')
  const late = await cluster
    .clerk()
    .lock('busy', { timeoutMs: 300 })
    .catch(error => error.code)
  assert.is(late, 'timeout')
  const aborted = await cluster
    .clerk()
    .lock('busy', { signal: AbortSignal.abort() })
    .catch(error => error.code)
  assert.is(aborted, 'aborted')
  await lock.release()
})

test.run()
