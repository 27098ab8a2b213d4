// Three cuts between real processes. The tests beside this file bound the pause in virtual time,
// and `npm run lab -- promises link` in real time.

import { join } from 'node:path'
import { suite } from 'uvu'
import { until } from '../../support/cluster/cluster.ts'
import { shardctlSays } from '../../support/cluster/shardctl.ts'
import type { Cut } from '../../support/network/faulty-proxy.ts'
import { prepare } from '../../support/prepare.ts'
import { ProcessLinks } from './process-links.ts'

const test = suite('a cut link between processes')
let links: ProcessLinks

prepare(test, async () => {
  links = await ProcessLinks.start()
})
test.after(() => links?.stop())

/** Waits for the signs of a relay, unless a slow machine has moved the leadership off the link. */
function untilRelayed(cut: Cut): Promise<void> {
  const [from, leader] = [cut.from, cut.to].map(name => links.cluster.node(name))
  return until('a relay is logged and counted', async () => {
    if ((await links.cluster.leader(leader.gid)) !== leader) return true
    const isLogged = from.output.includes('relaying through another node')
    return isLogged && (await links.total('transport_relayed_bytes_total')) > 0
  })
}

test('all work goes on without the link between the leaders of two groups', async () => {
  const cut = await links.betweenLeaders()
  await links.during(cut, () => untilRelayed(cut))
})

test('all work goes on at a follower whose packets do not reach its leader', async () => {
  const cut = await links.followerToLeader()
  await links.during(cut, () => untilRelayed(cut))
})

test('all work goes on, with shardctl too, for clients that cannot reach a leader', async () => {
  const { folder, shardctlEnv } = links.cluster
  await links.during(await links.clientsToLeader(), async workload => {
    await workload.stop()
    await shardctlSays(['backup', join(folder, 'cut.backup')], shardctlEnv)
  })
})

test.run()
