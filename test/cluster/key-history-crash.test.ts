// The history of a key when a leader dies with records that it has not sent.

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { ClusterArchive } from '../support/traces/cluster-archive.ts'

test("a killed leader's unsent writes are listed without a gap", async () => {
  const archive = await ClusterArchive.plan()
  const cluster = await TestCluster.start({
    shardmasters: 1,
    groups: [3],
    flags: ['--archive', archive.url],
  })
  try {
    await cluster.clerk().put('k', 'v')
    await cluster.kill((await cluster.leader(1)).name)
    archive.start(cluster.folder)
    await cluster.clerk().delete('k')
    let entries = []
    await until('the history has no gap', async () => {
      const { code, out } = await runShardctl(['key-history', 'k', '--json'], cluster.shardctlEnv)
      entries = code === 0 ? JSON.parse(String(out)).entries : []
      return code === 0 && entries.every(({ type }) => type === 'write')
    })
    assert.equal(
      entries.map(({ op }) => op),
      ['delete', 'put'],
    )
  } finally {
    await archive.stop()
    await cluster.stop()
  }
})

test.run()
