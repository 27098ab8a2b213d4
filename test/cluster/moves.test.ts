// What people do with shards, on real processes: move several, pin them, even out load, and have a group
// come back that had left.

import { rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('moving shards by hand')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1, 1] })
})
test.after(() => cluster?.stop())

async function shardctl(...args: readonly string[]): Promise<string> {
  const { code, out, err } = await runShardctl(args, cluster.shardctlEnv)
  assert.is(code, 0, err)
  return out.toString()
}

test('several shards move in one configuration, and stay where they are pinned', async () => {
  const masters = cluster.shardmasters()
  const before = await masters.query()
  const said = await shardctl('move', '0-2,5', '3', '--pin', '--wait')
  assert.match(said, /moves of shards 0-2,5/)
  assert.match(said, /pinned: 0-2,5/)
  const after = await masters.query()
  assert.is(after.num, before.num + 1)
  assert.equal(
    [0, 1, 2, 5].map(shard => after.shards[shard]),
    [3, 3, 3, 3],
  )
  assert.match(await shardctl('history', '--limit', '1'), /moves of shards 0-2,5 to/)
  assert.match(await shardctl('plan', 'move', '0', '1', '--unpin'), /shard 0: 3 → 1/)
  await shardctl('move', '0-2,5', '3', '--unpin')
  assert.is((await masters.query()).pinned, undefined)
})

test('the shard of a hot key gets its group for itself, and keeps it', async () => {
  const clerk = cluster.clerk()
  const masters = cluster.shardmasters()
  const { partitioner, shards } = await masters.query()
  const hot = shardOf('hot', partitioner, shards.length)
  await clerk.put('hot', 'kept')
  const isHot = async (): Promise<boolean> => {
    const { weights } = await masters.planBalance('load').catch(() => ({ weights: [] }))
    const loads = (weights as { before: number }[]).map(({ before }) => before)
    return Math.max(0, ...loads) > 20
  }
  // The load decays while shardctl starts, unless it goes on.
  let isBalanced = false
  const readers = Array.from({ length: 4 }, async () => {
    const reader = cluster.clerk()
    while (!isBalanced) await reader.get('hot')
  })
  try {
    await until('the load is known', isHot)
    const headers = { authorization: `Bearer ${TOKEN}` }
    const plan = pin =>
      fetch(`${cluster.shardmasterUrls[0]}/v1/config/balance?pin=${pin}`, { headers })
    const { change } = await (await plan(true)).json()
    assert.ok(change.pin && change.moves.some(({ shard }) => shard === hot))
    assert.is((await plan('yes')).status, 400)
    assert.match(await shardctl('plan', 'balance', '--pin'), /BEARS.*why: shard \d+ alone.*pins: /s)
    await shardctl('balance', '--by', 'load', '--pin', '--wait')
  } finally {
    isBalanced = true
    await Promise.all(readers)
  }
  const alone = await masters.query()
  assert.ok(alone.pinned.includes(hot))
  const owner = alone.shards[hot]
  assert.equal(
    alone.shards.flatMap((gid, shard) => (gid === owner ? [shard] : [])),
    [hot],
  )
  assert.is((await clerk.get('hot'))?.value.toString(), 'kept')
})

test('a group that has left comes back, also with empty disks', async () => {
  const clerk = cluster.clerk()
  const masters = cluster.shardmasters()
  for (let key = 0; key < 100; key++) await clerk.put(`key ${key}`, String(key))
  const isWhole = async (): Promise<void> => {
    for (let key = 0; key < 100; key++) {
      assert.is((await clerk.get(`key ${key}`))?.value.toString(), String(key))
    }
  }
  const url = cluster.node('kv2-0').url
  for (const isEmptied of [false, true]) {
    await shardctl('leave', '2', '--wait')
    await isWhole()
    if (isEmptied) {
      await cluster.kill('kv2-0')
      rmSync(cluster.node('kv2-0').folder, { recursive: true })
      cluster.restart('kv2-0')
      await cluster.ready(['kv2-0'])
    }
    await shardctl('join', '2', url, '--wait')
    assert.ok((await masters.query()).shards.includes(2))
    await isWhole()
  }
})

test.run()
