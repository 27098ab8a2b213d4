// Three cuts between real processes. The tests beside this file bound the pause in virtual time,
// and `npm run lab -- promises link` in real time.

import { join } from 'node:path'
import { suite } from 'uvu'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { shardctlSays } from '../../support/cluster/shardctl.ts'
import { CLIENT, type Cut, FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { prepare } from '../../support/prepare.ts'
import { SHARDS, Workload } from './workload.ts'

const test = suite('a cut link between processes')
const links = new FaultyProxy()
let cluster: TestCluster

prepare(test, async () => {
  const shardmasterFlags = ['--shards', String(SHARDS)]
  const layout = { groups: [3, 3], shardmasters: 1, flags: ['--traces', 'off'] }
  cluster = await TestCluster.start({
    processes: true,
    ...layout,
    shardmasterFlags,
    proxy: links.open,
  })
})
test.after(async () => {
  await cluster?.stop()
  links.close()
})

/** The sum of a metric over all nodes; NaN if one does not report it. */
async function total(name: string): Promise<number> {
  const call = { path: '/metrics', token: TOKEN, timeoutMs: 30_000 }
  const answers = await Promise.all(cluster.nodes.map(({ url }) => callNode(url, call)))
  const sample = new RegExp(`^shardglass_${name}\\b.* (\\S+)$`, 'm')
  return answers.reduce((sum, { body }) => sum + Number(sample.exec(String(body))?.[1]), 0)
}

async function during(cut: Cut, check: (workload: Workload) => Promise<unknown>): Promise<void> {
  const workload = new Workload(cluster.shardmasterUrls)
  try {
    await workload.start(cut.from === CLIENT ? [] : [[cluster.node(cut.from).url]])
    links.cut(cut)
    await workload.round()
    await workload.round()
    await check(workload)
  } finally {
    links.heal()
    await workload.stop()
  }
  await until('all traffic is direct', async () => (await total('transport_relayed_peers')) === 0)
}

/** Waits for the signs of a relay, unless a slow machine has moved the leadership off the link. */
function untilRelayed(from, leader): Promise<void> {
  return until('a relay is logged and counted', async () => {
    if ((await cluster.leader(leader.gid)) !== leader) return true
    const isLogged = from.output.includes('relaying through another node')
    return isLogged && (await total('transport_relayed_bytes_total')) > 0
  })
}

test('all work goes on without the link between the leaders of two groups', async () => {
  const [one, other] = [await cluster.leader(1), await cluster.leader(2)]
  await during({ from: one.name, to: other.name }, () => untilRelayed(one, other))
})

test('all work goes on at a follower whose packets do not reach its leader', async () => {
  const leader = await cluster.leader(2)
  const follower = cluster.group(2).find(node => node !== leader)
  const cut = { from: follower.name, to: leader.name, isOneWay: true }
  await during(cut, () => untilRelayed(follower, leader))
})

test('all work goes on, with shardctl too, for clients that cannot reach a leader', async () => {
  await during({ from: CLIENT, to: (await cluster.leader(1)).name }, async workload => {
    await workload.stop()
    await shardctlSays(['backup', join(cluster.folder, 'cut.backup')], cluster.shardctlEnv)
  })
})

test.run()
