// A group that is ready may have yet to join.

import { type TestCluster, until } from './cluster.ts'

/** Waits until the shardmasters know these groups. */
export async function joined(cluster: TestCluster, ...gids: readonly number[]): Promise<void> {
  const masters = cluster.shardmasters()
  await until(`groups ${gids} have joined`, async () => {
    const { groups } = await masters.query()
    return gids.every(gid => String(gid) in groups)
  })
}
