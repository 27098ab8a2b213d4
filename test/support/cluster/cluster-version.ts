// Brings a test cluster of any release to a known cluster version.

import { type TestCluster, until } from './cluster.ts'
import { settled } from './settled.ts'

const TIMEOUT_MS = 60_000

/** Waits until groups 1 and 2 have settled and all running nodes are at `version`, the highest they support. */
export async function reachVersion(cluster: TestCluster, version: number): Promise<void> {
  const masters = cluster.shardmasters(TIMEOUT_MS)
  await settled(cluster, { gids: [1, 2] })
  if (version === 0) return
  await until(`all nodes are at cluster version ${version}`, async () => {
    const { rules, waitsFor } = await masters.upgrade()
    if (rules < version && waitsFor.length === 0) await masters.finishUpgrade([])
    const all = await Promise.all(cluster.nodes.map(({ name }) => cluster.status(name)))
    return all.every(status => status?.rules?.current === version)
  })
}
