// Keys that expire and locks on them, in a cluster whose leaders die and whose shards move.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Clerk } from '../../server/client/clerk.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { joined } from '../support/cluster/joined.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('keys that expire, and locks')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3, 3] })
  await joined(cluster, 1, 2)
})
test.after(() => cluster?.stop())

/** Shards change their groups, and a leader dies, until it is over. */
async function disturb(isOver: () => boolean): Promise<void> {
  const masters = cluster.shardmasters(30_000)
  const { shards } = await masters.query()
  for (let turn = 0; !isOver(); turn++) {
    const moves = shards.map((_, shard) => ({ shard, gid: 1 + ((shard + turn) % 2) }))
    await masters.moves(moves.filter(({ shard }) => shard % 5 === turn % 5))
    if (turn % 3 !== 0) continue
    const { name } = await cluster.leader(1 + (turn % 2))
    await cluster.kill(name)
    cluster.restart(name)
    await cluster.ready()
  }
}

test('no key ends early, and all end, while shards move and leaders die', async () => {
  const clerk = cluster.clerk(30_000)
  const TTL_MS = 2_500
  let isOver = false
  const disturbing = disturb(() => isOver)
  try {
    const keys = Array.from({ length: 100 }, (_, index) => `short/${index}`)
    const beganAt = new Map<string, number>()
    for (const key of keys) {
      beganAt.set(key, performance.now())
      await clerk.put(key, 'x', { ttlMs: TTL_MS })
    }
    const early: string[] = []
    await until('all are gone', async () => {
      for (const key of beganAt.keys()) {
        const isThere = (await clerk.get(key)) !== null
        if (isThere) continue
        if (performance.now() - (beganAt.get(key) ?? 0) < TTL_MS) early.push(key)
        beganAt.delete(key)
      }
      return beganAt.size === 0
    })
    assert.equal(early, [])
  } finally {
    isOver = true
    await disturbing
  }
})

/** Adds one in two steps, which nobody else may come between. */
async function count(clerk: Clerk, versions: number[]): Promise<void> {
  const lock = await clerk.lock('counting', { ttlMs: 5_000 })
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
      for (let turn = 0; turn < 10; turn++) await count(cluster.clerk(30_000), versions)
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
