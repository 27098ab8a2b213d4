// Every machine of a cluster is replaced, one of each group at a time, while clients go on.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { GENEROUS_MS, replaced } from '../support/cluster/replaced.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { Writers } from '../support/cluster/writers.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('new machines')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3, 3] })
})
test.after(() => cluster?.stop())

test('all machines are replaced, shardmasters too, and no request fails', async () => {
  const before = cluster.nodes.map(({ url }) => url)
  const idle = cluster.clerk(GENEROUS_MS, 1_000)
  await idle.get('x')
  const writers = new Writers(cluster.clerk(GENEROUS_MS), 4)
  const lanes = [0, 1, 2].map(async gid => {
    for (const { name } of [...cluster.group(gid)]) {
      const others = cluster.nodes.filter(node => node.isRunning && node.gid !== gid)
      // Any one would do, were the others not being replaced as well.
      const urls = others.map(({ url }) => url)
      await replaced(cluster, name, urls)
    }
  })
  await Promise.all(lanes)
    .then(() => until('1,000 requests', () => writers.acknowledged > 1_000))
    .finally(() => writers.stop())
  assert.equal([writers.unknown, writers.refused], [0, 0])
  const groups = await cluster.shardmasters().members()
  const after = Object.values(groups).flat()
  assert.equal([after.length, after.filter(url => before.includes(url))], [9, []])
  assert.is(await idle.get('x'), null, 'who has asked for nothing meanwhile finds them, too')
  // Whoever comes now needs the address of one machine alone.
  assert.equal(await writers.check(cluster.clerk()), [])
})

test('the new machines restart at any time, and shardctl says what each group survives', async () => {
  for (const { name } of cluster.group(1)) await cluster.kill(name, 'SIGTERM')
  for (const { name } of cluster.group(1)) cluster.restart(name)
  await cluster.ready()
  const { out } = await runShardctl(['members'], cluster.shardctlEnv)
  const stdout = out.toString()
  assert.match(stdout, /masters +0 +http:/)
  assert.match(stdout, 'the shardmasters: 3 of 3 vote: 1 more may fail')
  assert.match(stdout, 'group 1: 3 of 3 vote: 1 more may fail')
})

test.run()
