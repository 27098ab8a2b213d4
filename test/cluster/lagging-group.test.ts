// A group that waits for a move adopts no configuration, and must find other groups all the same.

import { renameSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { placesOf, shardOf } from '../../server/shardmaster/config/config.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { GENEROUS_MS } from '../support/cluster/replaced.ts'
import { settled } from '../support/cluster/settled.ts'

const test = suite('a group behind the configurations')
/** Half of the time after which any node asks where the others are. */
const SOON_MS = 15_000

test('a lagging group soon finds a replica of another group at its new address', async () => {
  const cluster = await TestCluster.start({ groups: [1, 1, 1], shardmasters: 1 })
  try {
    const masters = cluster.shardmasters(GENEROUS_MS)
    // A giver serves a shard while it is copied: one that died with it would keep it from group 2.
    const { shards, partitioner } = await settled(cluster)
    const keys = Array.from({ length: 100 }, (_, index) => `key-${index}`)
    const key = keys.find(one => shards[shardOf(one, partitioner, shards.length)] === 2) ?? ''
    const clerk = cluster.clerk(GENEROUS_MS)
    await Promise.all(keys.map(one => clerk.put(one, 'value')))
    await cluster.kill('kv3-0')
    const stuck = shards.indexOf(3)
    // The group needs the shard from a dead source before it can pass it on.
    for (const gid of [1, 3, 1]) await masters.move(stuck, gid)

    const { folder } = cluster.node('kv2-0')
    await cluster.kill('kv2-0')
    renameSync(folder, `${folder}n`)
    const { url } = cluster.node(await cluster.replace('kv2-0', cluster.shardmasterUrls.join()))
    await until(
      'it is there',
      async () => placesOf(await masters.query(), 2)?.includes(url) === true,
    )
    const headers = { authorization: `Bearer ${TOKEN}`, 'shardglass-timeout-ms': '500' }
    const passedOn = async (): Promise<boolean> => {
      const answer = await fetch(`${cluster.node('kv1-0').url}/v1/kv/${key}`, { headers })
      return (await answer.text()) === 'value'
    }
    await until('group 1 passes a request on', passedOn, SOON_MS)
    const status = await cluster.status('kv1-0')
    const { config } = status!.machine as { config: number }
    assert.ok(config < (await masters.query()).num, 'it has not adopted the new address')
  } finally {
    await cluster.stop()
  }
})

test.run()
