// Replaces a machine that is gone for good, along with its disk and its address.

import { placesOf } from '../../../server/shardmaster/config/config.ts'
import { type TestCluster, until } from './cluster.ts'

/** On a machine that has much else to do. */
export const GENEROUS_MS = 30_000

/** Gives the name of the new one once that votes, and all know where it is. `join`: whom it asks where the others are. */
export async function replaced(
  cluster: TestCluster,
  name: string,
  join: readonly string[],
): Promise<string> {
  await cluster.kill(name)
  const successor = await cluster.replace(name, join.join(','))
  const { gid, url } = cluster.node(successor)
  await until(`${successor} votes, and all know where it is`, async () => {
    const config = await cluster.shardmasters(GENEROUS_MS).query()
    return placesOf(config, gid)?.includes(url) === true
  })
  await cluster.ready([successor])
  return successor
}
