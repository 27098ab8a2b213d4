// During a rolling upgrade a front meets hosts of the other release. Those of the last release take
// no frames, and its fronts send none.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../ops/machine/dev/cluster.ts'
import { openFront } from '../../ops/machine/dev/front.ts'
import { GrpcClient } from '../support/etcd/grpc-client.ts'
import { importRelease, LAST_RELEASE } from '../support/releases/releases.ts'
import { until } from '../support/until.ts'

const test = suite('fronts and hosts of different releases')
const VALUES = [Buffer.from('small'), Buffer.alloc(200_000, 'v')]

async function check(Cluster, open): Promise<void> {
  const cluster = await Cluster.start({ groups: 1, replicas: 3 })
  const { peerToken } = cluster.credentials
  const access = { shardmasters: cluster.access.shardmasters, peerToken, token: peerToken }
  const front = await open(access, { port: 0, log: assert.unreachable })
  const etcd = new GrpcClient(front.url)
  try {
    const watch = etcd.stream('Watch')
    await watch.ask({ create_request: { key: 'k' } })
    let puts = 0
    const callAll = async (): Promise<void> => {
      for (const value of VALUES) {
        await etcd.put('k', value)
        const [stored] = (await etcd.call('Range', { key: 'k' })).kvs
        assert.equal([stored.version, stored.value.length], [++puts, value.length])
      }
      await until('the events arrive', () => watch.events().length >= puts)
      assert.ok(watch.events().every(({ kv }, index) => kv.version === index + 1))
    }
    await callAll()
    await cluster.stopNode(await leaderOf(cluster.access))
    await callAll()
  } finally {
    etcd.close()
    await front.stop()
    await cluster.stop()
  }
}

async function leaderOf({ groups, token }): Promise<string> {
  const headers = { authorization: `Bearer ${token}` }
  let leader = null
  await until('a leader is known', async () => {
    leader = (await (await fetch(`${groups[1][0]}/v1/status`, { headers })).json()).leader
    return leader !== null
  })
  return groups[1][leader]
}

test("a new front writes, reads and watches through the last release's hosts", async () => {
  const old = await importRelease(LAST_RELEASE, 'ops/dev/cluster.js')
  await check(old.DevCluster, openFront)
})

test("the last release's front does so through new hosts", async () => {
  const old = await importRelease(LAST_RELEASE, 'ops/dev/front.js')
  // The release's Clerk is a bundle, with its own copy of this symbol.
  const { prototype } = (await importRelease(LAST_RELEASE)).Clerk
  const { ROUTED_ACCESS } = await importRelease(
    LAST_RELEASE,
    'server/client/routing/routed-access.js',
  )
  const isCopy = ({ description }) => description === ROUTED_ACCESS.description
  prototype[ROUTED_ACCESS] = prototype[Object.getOwnPropertySymbols(prototype).find(isCopy)]
  // An old shardmaster keeps the cluster version that old fronts support, as in a rolling upgrade.
  const { DevCluster: OldCluster } = await importRelease(LAST_RELEASE, 'ops/dev/cluster.js')
  const { startGroup } = DevCluster.prototype
  DevCluster.prototype.startGroup = function (gid, ...more) {
    return (gid === 0 ? OldCluster.prototype.startGroup : startGroup).call(this, gid, ...more)
  }
  await check(DevCluster, old.openFront)
})

test.run()
