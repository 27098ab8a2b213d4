// Replica addresses come from configurations, which a group adopts only when its shards allow it.
// Until then the group's replicas must still find each other.

import { suite } from 'uvu'
import { isRecord } from '../../server/base/json.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { GENEROUS_MS, replaced } from '../support/cluster/replaced.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('two relocated replicas')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3, 3] })
})
test.after(() => cluster?.stop())

test('two relocated replicas elect a leader while their group awaits a shard that nobody sends', async () => {
  const masters = cluster.shardmasters(GENEROUS_MS)
  const { shardmasterUrls: join } = cluster
  const first = await replaced(cluster, 'kv1-0', join)
  const { shards, num } = await masters.query()
  await until('group 1 knows', async () => {
    const { machine } = (await cluster.status(first)) ?? {}
    return isRecord(machine) && machine.config === num
  })
  for (const { name } of cluster.group(2)) await cluster.kill(name)
  const waited = shards.indexOf(2)
  await masters.move(waited, 1)
  await masters.move(waited, 2)
  await replaced(cluster, first, join)
  await replaced(cluster, 'kv1-1', join)
  await cluster.kill('kv1-2')
  const own = shards.indexOf(1)
  const keys = Array.from({ length: 10_000 }, (_, number) => `key${number}`)
  const key = keys.find(name => shardOf(name, 'hash', shards.length) === own) ?? ''
  await cluster.clerk(GENEROUS_MS).put(key, 'x')
})

test.run()
