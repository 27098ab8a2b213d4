// Data directories that are empty after a restart, on real processes: of one replica after the other, of a whole
// group, and of the shardmasters.

import { renameSync, rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { TestCluster, until } from '../../support/cluster/cluster.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('lost disks')
let cluster: TestCluster
const KEYS = Array.from({ length: 100 }, (_, number) => `key ${number}`)

prepare(test, async () => {
  cluster = await TestCluster.start({ shardmasters: 1, groups: [3, 1] })
})
test.after(() => cluster?.stop())

async function loseDisk(name: string): Promise<void> {
  await cluster.kill(name)
  rmSync(cluster.node(name).folder, { recursive: true })
  cluster.restart(name)
  await until(`${name} has its vote back`, async () => {
    const role = (await cluster.status(name))?.role
    return role === 'follower' || role === 'leader'
  })
}

test('every replica of a group loses its disk in turn, and nothing is lost', async () => {
  const clerk = cluster.clerk()
  for (const key of KEYS) await clerk.put(key, `${key}'s`)
  for (const { name } of cluster.group(1)) {
    await loseDisk(name)
    await clerk.put('last to lose its disk', name)
  }
  // Each of the three is another one than those that the group was formed by: two of them are a majority.
  await cluster.kill('kv1-0')
  for (const key of KEYS) assert.is((await clerk.get(key))?.value.toString(), `${key}'s`)
  assert.is((await clerk.get('last to lose its disk'))?.value.toString(), 'kv1-2')
  for (const name of ['kv1-1', 'kv1-2']) {
    assert.match(cluster.node(name).output, /membership changed/)
  }
  cluster.restart('kv1-0')
  await cluster.ready(['kv1-0'])
})

test('a group that comes back without its data serves nothing, until it may begin empty', async () => {
  const clerk = cluster.clerk()
  const { partitioner, shards } = await cluster.shardmasters().query()
  const isOfTwo = (key: string) => shards[shardOf(key, partitioner, shards.length)] === 2
  const [lost = '', kept = ''] = [isOfTwo, (key: string) => !isOfTwo(key)].map(is => KEYS.find(is))
  await clerk.put(lost, 'old')
  await cluster.kill('kv2-0')
  rmSync(cluster.node('kv2-0').folder, { recursive: true })
  cluster.restart('kv2-0')
  await until('its data is missed', async () => {
    const machine = (await cluster.status('kv2-0'))?.machine as { isDataMissing?: boolean }
    return machine?.isDataMissing === true
  })
  assert.match(cluster.node('kv2-0').output, /the group's data is missing/)
  assert.ok(await clerk.get(kept))
  const outcome = await clerk.get(lost, { timeoutMs: 1_000 }).catch(({ code }) => code)
  assert.ok(typeof outcome === 'string', `it is not said to be absent: ${outcome}`)
  await cluster.kill('kv2-0')
  cluster.restart('kv2-0', ['--begin-empty'])
  await until('the group serves', async () => (await clerk.get(lost).catch(() => 0)) === null)
  await clerk.put(lost, 'new')
})

test('shardmasters without their data change nothing, and go on once they have it', async () => {
  const masters = cluster.shardmasters()
  const { num } = await masters.query()
  const { folder } = cluster.node('sm0')
  const restartWith = async (from: string, to: string): Promise<void> => {
    await cluster.kill('sm0')
    renameSync(from, to)
    cluster.restart('sm0')
    await cluster.ready(['sm0'], '/healthz')
  }
  await restartWith(folder, `${folder}.aside`)
  const isTold = (): boolean =>
    /the data of the shardmasters is missing/.test(cluster.node('sm0').output)
  await until('the groups tell what they know', async () => isTold())
  assert.match(await masters.leave(2).catch(({ detail }) => detail), /data is missing/)
  rmSync(folder, { recursive: true })
  await restartWith(`${folder}.aside`, folder)
  assert.is((await masters.query()).num, num)
  assert.is((await masters.leave(2)).num, num + 1)
})

test.run()
