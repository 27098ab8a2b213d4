// Served machines under a writing client: a lost volume, and 3 → 5 → 3 → 5 machines.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFileSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { FILES } from '../../../ops/machine/agent/folder.ts'
import { tlsDirFiles } from '../../../ops/machine/agent/served/certificate-source.ts'
import { WOULD_STOP_MACHINES } from '../../../ops/machine/deploy/scale-check.ts'
import { EXIT } from '../../../server/process/lifecycle.ts'
import { isSilent } from '../../../server/shardmaster/fleet/view.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { numbersTo, ServedCluster } from '../../support/cluster/served.ts'
import { stepsUnderLoad } from '../../support/cluster/served-steps.ts'

let cluster: ServedCluster
const steps = stepsUnderLoad('scaling served machines', async () => {
  cluster = await ServedCluster.start()
  return cluster
})

/** Waits until this many machines are in service, and each runs a replica. */
async function untilFilled(count: number): Promise<void> {
  await cluster.untilFleet(`${count} machines have replicas`, ({ machines, work }) => {
    const live = machines.filter(({ state }) => state !== 'retired')
    const areFilled = live.every(({ last }) => last?.replicas.some(one => one.observed !== null))
    return live.length === count && areFilled && work.length === 0
  })
  await cluster.fullStrength()
}

const decommission = (number: number): Promise<string> =>
  cluster.shardctl('machine', 'decommission', cluster.host(number), '--yes', '--wait')
const readmit = (number: number): Promise<string> =>
  cluster.shardctl('machine', 'readmit', cluster.host(number))

/** Runs the chart's check for this many machines. Resolves to its exit code, and those that it names. */
function checkScale(count: number, more: NodeJS.ProcessEnv = {}): Promise<readonly unknown[]> {
  const keep = numbersTo(count).map(number => `${cluster.host(number)}:${cluster.basePort}`)
  const settings = { SHARDGLASS_KEEP: keep.join(), SHARDGLASS_SECRET_FILE: cluster.secretFile }
  const env = { ...process.env, NODE: process.execPath, ...settings, ...more }
  return new Promise(resolve => {
    execFile('sh', [join(ROOT, 'ops/shardglass.sh'), 'check-scale'], { env }, (error, ...texts) => {
      const isNamed = (one: number) => texts.join().includes(`decommission ${cluster.host(one)} `)
      resolve([error?.code ?? 0, ...numbersTo(5).filter(isNamed)])
    })
  })
}

steps.add('a lost volume gets its replicas back before a repair is due', async () => {
  await cluster.shardctl('repair', 'after', '1d')
  const { machines } = await cluster.fullStrength()
  const lost = machines.find(({ name }) => name === cluster.host(1))
  await cluster.wipe(1)
  cluster.start(1)
  await cluster.untilFleet('the lost volume is retired', view =>
    view.machines.some(({ id, state }) => id === lost.id && state === 'retired'),
  )
  await untilFilled(3)
})

steps.add('further machines join by themselves, and get replicas', async () => {
  for (const number of [4, 5]) cluster.start(number)
  await untilFilled(5)
})

steps.add('the check of a lower count names the machines that are still in service', async () => {
  assert.deepEqual(await checkScale(5), [0])
  assert.deepEqual(await checkScale(3), [WOULD_STOP_MACHINES, 4, 5])
  assert.deepEqual(await checkScale(3, { SHARDGLASS_WITHIN: '.5' }), [WOULD_STOP_MACHINES, 5])
  const folder = join(cluster.admin, 'tls-dir')
  mkdirSync(folder)
  for (const [at, file] of [FILES.tlsCert, FILES.tlsKey, FILES.tlsCa].entries())
    copyFileSync(join(cluster.home(1), file), tlsDirFiles(folder)[at])
  assert.deepEqual(await checkScale(4, { SHARDGLASS_TLS_DIR: folder }), [WOULD_STOP_MACHINES, 5])
  await cluster.kill(5)
  await cluster.untilFleet('machine 5 is silent', ({ machines }) =>
    machines.some(one => one.name === cluster.host(5) && isSilent(one)),
  )
  assert.deepEqual(await checkScale(4), [EXIT.refused, 5])
  cluster.start(5)
  await untilFilled(5)
})

steps.add('a retired machine names the command that readmits it, with either volume', async () => {
  await Promise.all([4, 5].map(decommission))
  await untilFilled(3)
  assert.deepEqual(await checkScale(3), [0])
  await cluster.reboot(4)
  await cluster.wipe(5)
  cluster.start(5)
  for (const number of [4, 5]) {
    await cluster.untilUnready(number, `shardctl machine readmit ${cluster.host(number)}`)
    await readmit(number)
  }
  await untilFilled(5)
})

steps.add('a machine may also be readmitted before it starts', async () => {
  await Promise.all([4, 5].map(decommission))
  await Promise.all([cluster.wipe(4), cluster.kill(5)])
  for (const number of [4, 5]) await readmit(number)
  for (const number of [4, 5]) cluster.start(number)
  await untilFilled(5)
})

steps.run()
