// One served machine grows to three under a writing client, and then loses its disk. A size
// that was chosen, or may have been, waits for the operator.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ROOT } from '../../support/cluster/child.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { stepsUnderLoad } from '../../support/cluster/served-steps.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { CLUSTER_VERSION, RELEASES, releaseRoot } from '../../support/releases/releases.ts'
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

const test = suite('sizes that the cluster does not change by itself')
test.after.each(() => cluster.stop())

test('create --replicas chooses the size of the groups', async () => {
  const createFlags = ['--shards', '6', '--replicas', '1']
  cluster = await ServedCluster.start({ machines: 1, createFlags })
  assert.deepEqual((await cluster.shardmasters.machines(0)).growth, { 0: true, 1: false })
})

test('a cluster of release 0.6.0 or earlier gets a finding, whose command grows it', async () => {
  const release = RELEASES.findLast(one => CLUSTER_VERSION[one] < 7)
  cluster = await ServedCluster.start({ machines: 1, root: releaseRoot(release) })
  await cluster.kill(1)
  cluster.root = ROOT
  for (const number of [1, 2, 3]) cluster.start(number)
  await cluster.fullStrength([1], 1)
  await cluster.shardctl('upgrade', 'finish')
  const isAsked = async () => {
    const { code, out } = await runShardctl([...cluster.access, 'health'])
    return code !== 0 && `${out}`.includes('shardctl group grow --undo')
  }
  await until('health names the command', isAsked, PATIENCE_MS)
  assert.match(await cluster.shardctl('group', 'grow'), /group 1 grows to 3 replicas$/m)
  await cluster.settled([1], 3)
  assert.equal(await isAsked(), false)
})

test.run()
