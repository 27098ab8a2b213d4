// The one real cluster of the quick tier: five processes of the build, on disk.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { Writers } from '../support/cluster/writers.ts'

const test = suite('small real cluster')

test('acknowledged writes survive a join, a killed leader and a restart of all nodes', async () => {
  const cluster = await TestCluster.start({
    processes: true,
    shardmasters: 1,
    groups: [3, 1],
    joining: [],
    shardmasterFlags: ['--shards', '8'],
  })
  const join = gid =>
    cluster.shardmasters().join(
      gid,
      cluster.group(gid).map(({ url }) => url),
    )
  let writers: Writers | undefined
  const moreWrites = () => {
    const goal = writers.acknowledged + 30
    return until('more writes', () => writers.acknowledged >= goal)
  }
  try {
    await join(1)
    writers = new Writers(cluster.clerk(), 3)
    await moreWrites()
    await join(2)
    await cluster.kill((await cluster.leader(1)).name)
    await moreWrites()
    await writers.stop()
    for (const { name } of cluster.nodes) await cluster.kill(name)
    for (const { name } of cluster.nodes) cluster.restart(name)
    await cluster.ready()
    assert.equal(await writers.check(cluster.clerk()), [])
  } finally {
    await writers?.stop()
    await cluster.stop()
  }
})

test.run()
