// Measures how long a cluster of four machines takes from the death of one to full strength.

import { randomBytes } from 'node:crypto'
import { parseArgs } from 'node:util'
import { ManagedCluster } from '../support/cluster/managed.ts'
import { Writers } from '../support/cluster/writers.ts'

const VALUE_BYTES = 10_000
const LOADERS = 32
const GROUPS = [1, 2]

const options = { megabytes: { type: 'string', default: '200' } } as const
const keys = (Number(parseArgs({ options }).values.megabytes) * 1e6) / VALUE_BYTES
const cluster = await ManagedCluster.start({ machines: 4, groups: GROUPS.length })
try {
  const clerk = cluster.clerk()
  let next = 0
  const load = async (): Promise<void> => {
    while (next < keys) await clerk.put(`stored/${next++}`, randomBytes(VALUE_BYTES))
  }
  await Promise.all(Array.from({ length: LOADERS }, load))
  await cluster.repairAfter(10_000)
  const writers = new Writers(clerk, 2)
  const [diedAt, diedAtMs] = [performance.now(), Date.now()]
  // The first machine has a replica of every group, and both services.
  await cluster.kill(1)
  const { history } = await cluster.fullStrength(GROUPS)
  const seconds = (performance.now() - diedAt) / 1000
  await writers.stop()
  for (const { at, reason } of history.filter(entry => entry.at >= diedAtMs).reverse())
    console.log(`${((at - diedAtMs) / 1000).toFixed(1).padStart(6)} s  ${reason}`)
  const lost = (await writers.check()).length + keys - (await clerk.count({ prefix: 'stored/' }))
  const failed = writers.unknown + writers.refused
  console.log(`full strength after ${seconds.toFixed(1)} s`)
  console.log(`${writers.acknowledged} writes meanwhile, ${failed} failed, ${lost} keys lost`)
  process.exitCode = failed + lost === 0 ? 0 : 1
} finally {
  await cluster.stop()
}
