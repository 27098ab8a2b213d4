// Rollouts under client load that wait for nothing but the readiness probe, as Kubernetes does.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, type ServedCluster } from '../../support/cluster/served.ts'
import { servedSteps } from '../../support/cluster/served-steps.ts'
import { shardctlSays } from '../../support/cluster/shardctl.ts'
import { Writers } from '../../support/cluster/writers.ts'
import { HiddenAddresses } from '../../support/network/hidden-addresses.ts'

// On a slow machine, the agents would replace the shardmasters that a step holds frozen.
process.env.SHARDGLASS_WATCHDOG = 'off'

const steps = servedSteps('rollouts', {})
const ALL = [1, 2, 3]
const GIDS = [0, 1]
const READY = /^200 {"status":"ready"}/

/** Waits until the status and body of the agent's response, without a token, match. */
async function untilProbe(
  cluster: ServedCluster,
  number: number,
  wanted = READY,
  path = '/readyz/rollout',
) {
  const connections = new Connections({ perNode: 1, tls: { ca: cluster.ca } })
  const matches = async (): Promise<boolean> => {
    const call = { path, connections, timeoutMs: PATIENCE_MS }
    const { status, body } = await callNode(cluster.url(number, 'agent'), call)
    return wanted.test(`${status} ${body}`)
  }
  await until(`machine ${number} says ${wanted}`, matches, PATIENCE_MS).finally(() =>
    connections.close(),
  )
}

async function assertVotes(cluster: ServedCluster, number: number): Promise<void> {
  for (const gid of GIDS) {
    const answer = await cluster.request(cluster.url(number, gid), '/v1/status')
    assert.is(answer.status, 200, `machine ${number} runs group ${gid}`)
    const { members, incarnation } = JSON.parse(answer.body)
    assert.is(members.length, 3)
    assert.ok(members.some(one => one.incarnation === incarnation))
  }
}

async function restart(cluster: ServedCluster, number: number): Promise<void> {
  assert.is(await cluster.shutDown(number), 0)
  cluster.start(number)
}

/** Waives the shardmasters on machine 3, whose agent only the API port of machine 1 can reach. */
async function overrideThroughOneAddress(cluster: ServedCluster): Promise<void> {
  const { basePort, admin, token } = cluster
  const hidden = new HiddenAddresses(({ port }) => Number(port) === basePort)
  const access = ['--shardmasters', cluster.url(1, 'api'), '--tls-ca', join(admin, 'ca.crt')]
  const command = ['machine', 'override', `${cluster.host(3)}:${basePort}`, '0']
  await shardctlSays([...access, ...command], { SHARDGLASS_TOKEN: token }).finally(() =>
    hidden.close(),
  )
}

steps.add('a rolling restart goes on only when the replicas are back', async cluster => {
  for (const number of ALL) await untilProbe(cluster, number)
  const writers = new Writers(cluster.routingClerk(), 1)
  for (const number of ALL) {
    await restart(cluster, number)
    await untilProbe(cluster, number)
    await assertVotes(cluster, number)
  }
  await writers.stop()
})

steps.add(
  'frozen shardmasters block only a machine that restarts, until an override',
  async cluster => {
    const frozen = [1, 2]
      .flatMap(number => cluster.children(number))
      .filter(pid => readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('start-shardmaster'))
    for (const pid of frozen) process.kill(pid, 'SIGSTOP')
    for (const number of ALL) await untilProbe(cluster, number, /^503/, '/readyz')
    await restart(cluster, 3)
    await untilProbe(cluster, 3, /no current orders; its replica of the shardmaster group [^;]*$/)
    for (const number of [1, 2]) await untilProbe(cluster, number)
    const wrongGroup = cluster.shardctl('machine', 'override', cluster.host(3), '1')
    assert.match(await wrongGroup.catch(String), 'exited with 1')
    await overrideThroughOneAddress(cluster)
    await untilProbe(cluster, 3, /^200 .*"overridden"/)
    for (const pid of frozen) process.kill(pid, 'SIGCONT')
    await untilProbe(cluster, 3)
  },
)

steps.add('every disk is replaced in turn, and no group loses its majority', async cluster => {
  await cluster.repairAfter(5_000)
  for (const number of ALL) {
    await cluster.wipe(number)
    cluster.start(number)
    await untilProbe(cluster, number)
    await assertVotes(cluster, number)
  }
})

steps.run()
