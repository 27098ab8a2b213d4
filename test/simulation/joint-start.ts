// Sets up a large simulated cluster in one configuration. With a join for each group, every replica would replay as
// many configurations as there are groups, which takes far longer than any measurement.

import { ConfigHistory } from '../../server/shardmaster/config/history.ts'
import type { Cluster } from './cluster.ts'

/**
 * Adds all other groups to the configuration of the first join, with equal shares of the shards. `joinFirst` must wait
 * until every shardmaster has applied it.
 */
export async function joinAtOnce(cluster: Cluster, joinFirst: () => Promise<void>): Promise<void> {
  const { groups } = cluster.options
  const { append } = ConfigHistory.prototype
  ConfigHistory.prototype.append = function (transaction, config) {
    if (config.num === 1) {
      for (let gid = 2; gid <= groups; gid++) config.groups[gid] = cluster.servers(gid)
      for (const shard of config.shards.keys()) config.shards[shard] = 1 + (shard % groups)
    }
    append.call(this, transaction, config)
  }
  try {
    await joinFirst()
  } finally {
    ConfigHistory.prototype.append = append
  }
}
