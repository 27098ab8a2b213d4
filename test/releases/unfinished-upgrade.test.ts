// A cluster of 0.6.0 that is still at cluster version 5 is upgraded replica by replica, although
// nobody has run `upgrade finish`. Clients write and shards move meanwhile.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TOKEN, until } from '../support/cluster/cluster.ts'
import { settled } from '../support/cluster/settled.ts'
import { compareStores } from '../support/cluster/stored-states.ts'
import { Writers } from '../support/cluster/writers.ts'
import { KeptCluster } from '../support/releases/kept-cluster.ts'
import { setClock, unpackData } from '../support/releases/kept-data.ts'
import { factsOf } from '../support/releases/kept-facts.ts'
import { releaseRoot } from '../support/releases/releases.ts'
import { changeBuild } from '../support/releases/rolling-upgrade.ts'
import { asked } from './programs/http-requests.ts'

const test = suite('an upgrade from 0.6.0 at cluster version 5')

test('a follower waits and can be rolled back, a leader raises its group, and nothing is lost', async () => {
  const { folder, facts } = unpackData('a3bfd334')
  await setClock(facts)
  const root = releaseRoot('4c12b669')
  const kept = await KeptCluster.start(folder, root)
  const { cluster } = kept
  const versionOf = async (name: string) => (await cluster.status(name))?.rules.current
  const writers = new Writers(cluster.clerk(60_000), 2)
  try {
    const { leader } = await cluster.status('kv1-0')
    const follower = `kv1-${(leader + 1) % 3}`
    await cluster.kill(follower, 'SIGTERM')
    cluster.restartFrom(follower)
    const site = { url: cluster.node(follower).url, token: TOKEN }
    await until('it follows', async () => (await cluster.status(follower))?.leader === leader)
    const headers = { 'shardglass-timeout-ms': '60000' }
    assert.is((await asked(site, '/v1/kv/plain/9', { headers })).status, 200, 'it forwards')
    const { isReady, rules } = await cluster.status(follower)
    assert.equal([isReady, rules.current], [false, 5])
    await changeBuild(cluster, follower, root)

    await changeBuild(cluster, 'kv2-0')
    assert.equal(await Promise.all(['sm0', 'kv1-0', 'kv2-0'].map(versionOf)), [5, 5, 6])
    const shardmasters = cluster.shardmasters(60_000)
    const { shards } = await shardmasters.query()
    for (const gid of [1, 2]) await shardmasters.move(shards.indexOf(gid), 3 - gid)
    for (const name of ['sm0', 'kv1-0', 'kv1-1', 'kv1-2']) await changeBuild(cluster, name)
    await settled(cluster)
    for (const { name } of cluster.nodes) assert.is(await versionOf(name), 6, name)

    await writers.stop()
    assert.equal(await writers.check(), [])
    const keys = facts.keys.map(([key]) => key)
    assert.equal(JSON.parse(JSON.stringify((await factsOf(kept, keys)).keys)), facts.keys)
    await compareStores(cluster)
  } finally {
    await Promise.allSettled([writers.stop()])
    await kept.stop()
  }
})

test.run()
