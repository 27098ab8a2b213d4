// Changes follow each other faster than shards move: the newest configuration names an owner that knows nothing of
// it yet. Real processes, in groups of one replica.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ShardkvStatus } from '../../../server/shardkv/status.ts'
import { shardOf } from '../../../server/shardmaster/config.ts'
import { ChaosCluster } from '../../lab/chaos/cluster.ts'
import { eventually } from '../../lab/chaos/command.ts'

const test = suite('a shard whose next owner lags')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
const WAIT_MS = 30_000
const CALL_MS = 8_000
let cluster: ChaosCluster
let shard = 0

async function until(gids: number[], holds: (status: ShardkvStatus) => boolean): Promise<void> {
  const isSo = async () => {
    const views = await cluster.views(gids.flatMap(gid => cluster.group(gid)))
    return views.every(({ status }) => status !== null && holds(status.machine as ShardkvStatus))
  }
  assert.ok(await eventually(isSo, WAIT_MS), `groups ${gids}: ${holds}`)
}

/** Returns when these groups have adopted it. */
async function move(moved: number, gid: number, adopting: number[]): Promise<number> {
  const { num } = await cluster.shardmasters(WAIT_MS).move(moved, gid)
  await until(adopting, ({ config }) => config === num)
  return num
}

/** Each by a client that knows nothing but the newest configuration. */
async function assertServed(value: string): Promise<void> {
  const fresh = () => cluster.clerk(CALL_MS)
  await fresh().put('k', 'before')
  assert.ok((await fresh().atomic([], [{ op: 'put', key: 'k', value }])).isDone)
  const results = await fresh().batch([
    { op: 'get', key: 'k' },
    { op: 'get', key: 'k' },
  ])
  assert.not(results.some(({ type }) => type === 'failed'))
  const headers = { authorization: `Bearer ${cluster.token}` }
  for (const gid of [1, 2, 3, 4]) {
    const answer = await fetch(`${cluster.urls(gid)[0]}/v1/kv/k`, { headers })
    assert.is(await answer.text(), value, `at group ${gid}`)
  }
}

// Group 2 has the shard of `k`. Group 1 adopts nothing more: it is to give another shard to group 5, which is down.
test.before(async () => {
  const room = { folder, id: String(process.pid), isOwn: false }
  const joining = [1, 2, 3, 4, 5]
  cluster = await ChaosCluster.start({ room, layout: {}, sizes: [1, 1, 1, 1, 1, 1], joining })
  await until(joining, ({ config }) => config === joining.length)
  const { shards, partitioner } = await cluster.shardmasters(WAIT_MS).query()
  shard = shardOf('k', partitioner, shards.length)
  const stuck = shards.findIndex((gid, other) => gid === 1 && other !== shard)
  await move(shard, 2, joining)
  await until(joining, status => status.shards.every(one => one.phase === 'serving' && !one.peer))
  await cluster.group(5)[0]?.kill('SIGKILL')
  await move(stuck, 5, [1])
  await move(stuck, 1, [2])
})

test.after(async () => {
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

test('a shard is served though a lagging group and the owner that it knows name each other', async () => {
  await move(shard, 4, [2, 3, 4])
  await until([2], ({ shards }) => shards.every(one => one.shard !== shard))
  await move(shard, 1, [2, 3, 4])
  await assertServed('one')
})

test('a shard is served though a third group is to get it from the lagging one', async () => {
  await move(shard, 3, [2, 3, 4])
  await assertServed('two')
})

test.run()
