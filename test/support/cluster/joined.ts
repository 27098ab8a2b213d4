// Waits for groups to join: a group that is ready may not have joined yet.

import { type TestCluster, until } from './cluster.ts'

/** Waits until the shardmasters know these groups. */
export async function joined(cluster: TestCluster, ...gids: readonly number[]): Promise<void> {
  const masters = cluster.shardmasters()
  await until(`groups ${gids} have joined`, async () => {
    const { groups } = await masters.query()
    return gids.every(gid => String(gid) in groups)
  })
}
