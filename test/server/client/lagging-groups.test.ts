// Changes follow each other faster than shards move: the newest configuration names an owner that knows nothing of
// it yet.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import type { ShardkvStatus } from '../../../server/shardkv/status.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { until } from '../../support/cluster/cluster.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('a shard whose next owner lags')
const CALL_MS = 8_000
const clerks: Clerk[] = []
let cluster: DevCluster
let masters: ShardmasterClient
let shard = 0

function get(gid: number, path: string): Promise<Response> {
  const { groups, token } = cluster.access
  return fetch(groups[gid][0] + path, { headers: { authorization: `Bearer ${token}` } })
}

async function untilAll(gids: number[], holds: (status: ShardkvStatus) => boolean): Promise<void> {
  for (const gid of gids) {
    const isSo = async () => holds((await (await get(gid, '/v1/status')).json()).machine)
    await until(`group ${gid}: ${holds}`, isSo)
  }
}

/** Returns when these groups have adopted it. */
async function move(moved: number, gid: number, adopting: number[]): Promise<void> {
  const { num } = await masters.move(moved, gid)
  await untilAll(adopting, ({ config }) => config === num)
}

/** A client that knows nothing but the newest configuration. */
function fresh(): Clerk {
  const { shardmasters, token } = cluster.access
  clerks.push(new Clerk({ shardmasters, token, timeoutMs: CALL_MS }))
  return clerks.at(-1)
}

async function assertServed(value: string): Promise<void> {
  await fresh().put('k', 'before')
  assert.ok((await fresh().atomic([], [{ op: 'put', key: 'k', value }])).isDone)
  const results = await fresh().batch([
    { op: 'get', key: 'k' },
    { op: 'get', key: 'k' },
  ])
  assert.not(results.some(({ type }) => type === 'failed'))
  for (const gid of [1, 2, 3, 4]) {
    assert.is(await (await get(gid, '/v1/kv/k')).text(), value, `at group ${gid}`)
  }
}

// Group 2 has the shard of `k`. Group 1 adopts nothing more: it is to give another shard to group 5, which is down.
prepare(test, async () => {
  const gids = [1, 2, 3, 4, 5]
  cluster = await DevCluster.start({ groups: gids.length })
  const { shardmasters, token, groups } = cluster.access
  masters = new ShardmasterClient({ shardmasters, token })
  const { shards, partitioner } = await masters.query()
  shard = shardOf('k', partitioner, shards.length)
  const stuck = shards.findIndex((gid, other) => gid === 1 && other !== shard)
  await move(shard, 2, gids)
  await untilAll(gids, status => status.shards.every(one => one.phase === 'serving' && !one.peer))
  await cluster.stopNode(groups[5][0])
  await move(stuck, 5, [1])
  await move(stuck, 1, [2])
})

test.after(async () => {
  await Promise.all([masters, ...clerks].map(client => client?.close()))
  await cluster?.stop()
})

test('a shard is served though a lagging group and the owner that it knows name each other', async () => {
  await move(shard, 4, [2, 3, 4])
  await untilAll([2], ({ shards }) => shards.every(one => one.shard !== shard))
  await move(shard, 1, [2, 3, 4])
  await assertServed('one')
})

test('a shard is served though a third group is to get it from the lagging one', async () => {
  await move(shard, 3, [2, 3, 4])
  await assertServed('two')
})

test.run()
