// A machine with a large store is replaced while clients write: the new one copies the file, and can lead with it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, TOKEN } from '../../../support/cluster/cluster.ts'
import { makeLeader } from '../../../support/cluster/make-leader.ts'
import { GENEROUS_MS, replaced } from '../../../support/cluster/replaced.ts'
import { Writers } from '../../../support/cluster/writers.ts'
import { prepare } from '../../../support/prepare.ts'

const test = suite('a large store in a cluster')
const KEYS = Array.from({ length: 480 }, (_, index) => `large ${index}`)
const textOf = (key: string): string => `${key};`.repeat(10_000)
const headers = { authorization: `Bearer ${TOKEN}`, connection: 'close' }
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3], shardmasters: 1 })
  const clerk = cluster.clerk(GENEROUS_MS)
  for (const key of KEYS) await clerk.put(key, textOf(key))
})
test.after(() => cluster?.stop())

test("a client's token gets no file", async () => {
  const { url } = await cluster.leader(1)
  assert.is((await fetch(`${url}/peer/storeBegin`, { method: 'POST', headers })).status, 401)
})

test('the new machine copies the file once, votes, and serves all of it after a restart', async () => {
  const writers = new Writers(cluster.clerk(GENEROUS_MS), 2)
  const leader = await cluster.leader(1)
  const gone = cluster.group(1).find(node => node !== leader)?.name ?? ''
  const name = await replaced(cluster, gone, cluster.shardmasterUrls).finally(() => writers.stop())
  const { output, url } = cluster.node(name)
  assert.match(output, 'copying the store of another replica')
  const installed = output.split('\n').filter(line => line.includes('installed a snapshot'))
  assert.ok(installed.length === 1 && !installed.join().includes('keys='), output)
  const metrics = await (await fetch(`${url}/metrics`, { headers })).text()
  assert.match(metrics, /^shardglass_\w*snapshots_total\{.*"installed".*\} 1$/m)
  await cluster.kill(name)
  cluster.restart(name)
  await cluster.ready([name])
  const other = cluster.group(1).find(node => node.name !== name)
  await cluster.kill(other?.name ?? '')
  await makeLeader(cluster, name)
  const clerk = cluster.clerk(GENEROUS_MS)
  for (const key of KEYS) assert.ok(String((await clerk.get(key))?.value) === textOf(key), key)
  assert.equal([writers.unknown, writers.refused, await writers.check(clerk)], [0, 0, []])
})

test.run()
