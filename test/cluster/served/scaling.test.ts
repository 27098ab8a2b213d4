// Served machines under a writing client: a lost volume, and 3 → 5 → 3 → 5 machines.

import { stepsUnderLoad } from '../../support/cluster/managed-steps.ts'
import { ServedCluster } from '../../support/cluster/served.ts'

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

steps.add('a retired machine names the command that readmits it, with either volume', async () => {
  await Promise.all([4, 5].map(decommission))
  await untilFilled(3)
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
