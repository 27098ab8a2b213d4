// One served machine grows to three under a writing client, and then loses its disk.

import assert from 'node:assert/strict'
import { PATIENCE_MS } from '../../support/cluster/managed.ts'
import { stepsUnderLoad } from '../../support/cluster/managed-steps.ts'
import { ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { until } from '../../support/until.ts'

const KEYS = Array.from({ length: 20 }, (_, index) => `early-${index}`)
let cluster: ServedCluster
let password: string

const steps = stepsUnderLoad('growing from one machine', async () => {
  cluster = await ServedCluster.start({ machines: 1 })
  // The client knows all three addresses from the start.
  cluster.founders = [1, 2, 3]
  return cluster
})

const startAsAtFirst = (number: number) => cluster.start(number, ['--join', cluster.host(1)])
const etcd = (number: number, path: string, json = {}) =>
  cluster.etcd({ endpoints: [cluster.url(number, 'front')], password }, path, json)
const untilFront = (number: number) => {
  const isServing = () => etcd(number, 'kv/range', { key: 'AA==' }).then(Boolean, () => false)
  return until(`the front of machine ${number} serves`, isServing, PATIENCE_MS)
}

async function assertKeysAt(number: number): Promise<void> {
  cluster.address = cluster.url(number, 'api')
  await untilFront(number)
  for (const key of KEYS) {
    assert.equal((await cluster.shardctl('get', key)).trim(), `native ${key}`)
    const { kvs } = await etcd(number, 'kv/range', { key: btoa(key) })
    assert.equal(atob(kvs[0].value), `keyspace ${key}`)
  }
}

steps.add('one machine takes keys of both kinds, and a second group', async () => {
  await cluster.shardctl('keyspace', 'create', 'app')
  password = (await cluster.credentials('app')).password
  await untilFront(1)
  for (const key of KEYS) {
    await cluster.shardctl('put', key, `native ${key}`)
    await etcd(1, 'kv/put', { key: btoa(key), value: btoa(`keyspace ${key}`) })
  }
  await cluster.shardctl('group', 'add', '--wait')
})

steps.add('with two more, every group has three voters, and each service two copies', async () => {
  for (const number of [2, 3]) startAsAtFirst(number)
  await cluster.settled([1, 2], 3)
})

steps.add('no key is lost with the first disk', async () => {
  await cluster.wipe(1)
  await assertKeysAt(2)
})

steps.add('the emptied machine founds no second cluster, and names one to join', async () => {
  startAsAtFirst(1)
  await cluster.untilUnready(1, 'add that machine to --join')
  cluster.address = cluster.url(1, 'api')
  const { code, err } = await runShardctl([...cluster.access, 'create'])
  assert.notEqual(code, 0)
  assert.match(`${err}`, /which is not in --join, has data of a cluster/)
})

steps.add('with all three in --join it gets its replicas back', async () => {
  await cluster.kill(1)
  cluster.start(1)
  await cluster.settled([1, 2], 3)
  await assertKeysAt(1)
})

steps.run()
