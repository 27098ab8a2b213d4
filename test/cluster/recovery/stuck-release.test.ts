// Clusters that a mistyped join left stuck on the last release are upgraded and freed.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/local/ports.ts'
import { TestCluster, until } from '../../support/cluster/cluster.ts'
import { reachVersion } from '../../support/cluster/cluster-version.ts'
import { assertRecovered, keyPerShard } from '../../support/cluster/recovered.ts'
import { settled } from '../../support/cluster/settled.ts'
import { shardctlSays } from '../../support/cluster/shardctl.ts'
import { CLUSTER_VERSION, type Release, releaseRoot } from '../../support/releases/releases.ts'

const test = suite('a stuck cluster of the last release')
let cluster: TestCluster
let keys: string[]

test.after.each(() => cluster.stop())

const shardctl = (...args: string[]) => shardctlSays(args, cluster.shardctlEnv)

async function create(release: Release): Promise<void> {
  const shape = { groups: [1, 1], shardmasters: 1, shardmasterFlags: ['--shards', '8'] }
  cluster = await TestCluster.start({ ...shape, root: releaseRoot(release) })
  await reachVersion(cluster, CLUSTER_VERSION[release])
  const config = await cluster.shardmasters().query()
  await settled(cluster, { config, leadersOnly: true })
  keys = keyPerShard(config, 'key/')
  const clerk = cluster.clerk()
  for (const key of keys) await clerk.put(key, key)
}

async function restartAll(root?: string): Promise<void> {
  for (const { name } of cluster.nodes) {
    await cluster.kill(name)
    cluster.restartFrom(name, root)
  }
  await cluster.ready()
}

/** Waits until both sources have a shard in this phase for group 3. */
async function mistypeJoin(phase: string): Promise<void> {
  await cluster.shardmasters().join(3, [`http://127.0.0.1:${(await freePorts(1))[0]}`])
  for (const name of ['kv1-0', 'kv2-0']) {
    await until(`${name} waits for group 3`, async () => {
      const shards = (await cluster.status(name))?.machine.shards ?? []
      return shards.some(shard => shard.phase === phase && shard.peer === 3)
    })
  }
}

async function upgrade(...without: string[]): Promise<void> {
  await restartAll()
  const masters = cluster.shardmasters()
  await until(`the upgrade waits only for [${without}]`, async () => {
    return (await masters.upgrade()).waitsFor.join() === without.join()
  })
  await shardctl('upgrade', 'finish', ...without.flatMap(replica => ['--without', replica]))
}

async function assertFreed(): Promise<void> {
  await assertRecovered(cluster)
  const clerk = cluster.clerk()
  for (const key of keys) assert.is(String((await clerk.get(key))?.value), key)
}

test('the upgrade alone frees moves that are stuck behind the leave', async () => {
  await create('fa4d86b')
  await mistypeJoin('serving')
  const masters = cluster.shardmasters()
  const { shards } = await masters.leave(3)
  await masters.moves(shards.map((gid, shard) => ({ shard, gid: gid === 1 ? 2 : 1 })))
  await upgrade()
  await assertFreed()
})

test('shards frozen at cluster version 0 are taken back, though the upgrade waits for their destination', async () => {
  await create('5bd4582')
  await restartAll(releaseRoot('fa4d86b'))
  await mistypeJoin('leaving')
  await upgrade('3/0')
  await shardctl('leave', '3')
  assert.match(await shardctl('cancel', '--to', '3', '--force', '--wait'), 'stop all replicas')
  await assertFreed()
})

test.run()
