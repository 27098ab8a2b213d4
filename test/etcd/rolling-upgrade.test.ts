// Three served machines are upgraded in turn from the last release, whose hosts take no frames. Every
// front has to serve with a leader of either release, and its watches go on throughout.

import { credentials } from '@grpc/grpc-js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Deployed, KEYSPACE } from '../lab/compare/deployed.ts'
import { ROOT } from '../support/cluster/child.ts'
import { PATIENCE_MS } from '../support/cluster/served.ts'
import { GrpcClient } from '../support/etcd/grpc-client.ts'
import { LAST_RELEASE, releaseRoot } from '../support/releases/releases.ts'
import { until } from '../support/until.ts'

const test = suite('keyspaces in a rolling upgrade')
const MACHINES = [1, 2, 3]
const LARGE = Buffer.alloc(200_000, 'v')

async function lead(system: Deployed, number: number): Promise<void> {
  const { cluster } = system
  const url = cluster.url(number, 1)
  const { replica } = JSON.parse((await cluster.request(url, '/v1/status')).body)
  const leads = async (): Promise<boolean> => {
    const leader = await system.leaderUrl()
    if (leader === url) return true
    await cluster.request(leader, `/v1/leader/transfer?to=${replica}`, { method: 'POST' })
    return false
  }
  await until(`machine ${number} leads`, leads, PATIENCE_MS)
}

test('old and new fronts write, read and watch through old and new leaders', async () => {
  const system = await Deployed.startKeyspace({ root: releaseRoot(LAST_RELEASE) })
  const { cluster } = system
  const fronts = new Map()
  let puts = 0
  try {
    const { password } = await cluster.credentials(KEYSPACE)
    const connect = async (number: number): Promise<void> => {
      const secured = credentials.createSsl(Buffer.from(cluster.ca))
      const options = { 'grpc.max_reconnect_backoff_ms': 200 }
      const etcd = new GrpcClient(cluster.url(number, 'front'), { secured, options })
      etcd.metadata.set('token', password)
      fronts.get(number)?.etcd.close()
      await until('the front serves', () => etcd.call('Range', { key: 'k' }).catch(() => null))
      const watch = etcd.stream('Watch')
      await watch.ask({ create_request: { key: 'k', start_revision: 1 } })
      fronts.set(number, { etcd, watch })
    }
    const callAll = async (): Promise<void> => {
      for (const { etcd } of fronts.values()) {
        for (const value of [Buffer.from('small'), LARGE]) {
          await etcd.put('k', value)
          const [stored] = (await etcd.call('Range', { key: 'k' })).kvs
          assert.equal([stored.version, stored.value.length], [++puts, value.length])
        }
      }
      for (const { watch } of fronts.values()) {
        await until('all events arrive', () => watch.events().length >= puts)
        assert.ok(watch.events().every(({ kv }, index) => kv.version === index + 1))
      }
    }
    for (const number of MACHINES) await connect(number)
    cluster.root = ROOT
    for (const number of MACHINES) {
      await cluster.shutDown(number)
      cluster.start(number)
      await system.untilReady([number])
      await connect(number)
      // The last machine has the old release for longest, and the first the new.
      for (const leader of [3, 1]) {
        await lead(system, leader)
        await callAll()
      }
    }
  } catch (cause) {
    throw new Error(cluster.report(), { cause })
  } finally {
    for (const { etcd } of fronts.values()) etcd.close()
    await system.stop()
  }
})

test.run()
