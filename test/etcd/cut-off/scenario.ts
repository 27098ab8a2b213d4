// Cuts each of three served machines off from its peers in turn, while caller.go calls all of them.
// It runs in namespaces of its own. Its argument is the compiled caller.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { inRoom } from '../../lab/chaos/isolation.ts'
import { Network } from '../../lab/chaos/network.ts'
import { Child } from '../../support/cluster/child.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { until } from '../../support/until.ts'

/** The last parts of the network's addresses. */
const MACHINES = [11, 12, 13]
/** Only a write that was on its way at the cut may fail, and its outcome is then unknown. */
const UNKNOWN = /request timed out|deadline exceeded/

async function cutOff(number: number, network: Network, cluster: ServedCluster, caller: Child) {
  const calls = (kind: string, from: number) =>
    [...caller.output.slice(from).matchAll(/^(get|put) (\d+) (.*)\n/gm)]
      .filter(match => match[1] === kind)
      .map(([, , ms, outcome]) => ({ ms: Number(ms), outcome }))
  const moreCalls = async (): Promise<void> => {
    const { length } = caller.output
    const areEnough = () => calls('get', length).length >= 30 && calls('put', length).length >= 6
    await until('further calls', areEnough, PATIENCE_MS)
  }
  const untilHealth = (status: number) => {
    const health = () => cluster.request(cluster.url(number, 'front'), '/health')
    return until(
      `/health says ${status}`,
      async () => (await health()).status === status,
      PATIENCE_MS,
    )
  }
  await moreCalls()
  const { length } = caller.output
  const peers = MACHINES.filter(one => one !== number).map(one => cluster.host(one))
  const rules = peers.map(host => ['-s', host, '-j', 'DROP'])
  const back = [['-s', cluster.host(number), '-j', 'DROP']]
  await network.apply(new Map(MACHINES.map(one => [`m${one}`, one === number ? rules : back])))
  await untilHealth(503)
  await moreCalls()
  await network.heal()
  await untilHealth(200)
  await moreCalls()
  for (const kind of ['get', 'put']) {
    const all = calls(kind, length)
    const errors = all.map(({ outcome }) => outcome).filter(outcome => outcome !== 'ok')
    const slowestMs = Math.max(...all.map(({ ms }) => ms))
    console.log(
      `machine ${number}: ${all.length} ${kind}s, ${errors.length} failed, slowest ${slowestMs} ms`,
    )
    assert.deepEqual(kind === 'get' ? errors : errors.filter(text => !UNKNOWN.test(text)), [])
    assert.ok(errors.length <= 1, errors.join())
  }
}

process.exit(
  await inRoom(async ({ folder }) => {
    const network = await Network.create(MACHINES.map(number => `m${number}`))
    const hosting = {
      parentFolder: folder,
      basePort: 4100,
      hostPrefix: network.address('m11').replace(/\d+$/, ''),
      machinesMax: Math.max(...MACHINES),
      enter: (number: number) => network.enter(`m${number}`),
    }
    const cluster = await ServedCluster.init({ hosting })
    cluster.founders = MACHINES
    await cluster.startAll()
    await cluster.create()
    const { endpoints, user, password } = await cluster.credentials('default')
    const args = [endpoints.join(), join(cluster.admin, 'ca.crt'), user, password]
    const caller = new Child('caller').run([process.argv[2], ...args], { no_proxy: '*' })
    for (const number of MACHINES) await cutOff(number, network, cluster, caller)
    // The end of the namespaces ends all processes.
    return 0
  }),
)
