// How long a backup's cuts delay writes, in a simulated cluster with one busy client for each group. Times are virtual:
// they count the network and the disks, and no processor.

import { columns } from '../../ops/views/cluster-view.ts'
import { Scenario } from '../simulation/backup/scenario.ts'
import { CALM } from '../simulation/network.ts'
import { flagsOf } from './usage.ts'

const USAGE = `npm run lab -- backup-pause [flags]

  --groups N --cuts N    groups of three replicas (20), and cuts (20)
  --network-ms N         a message takes 0.1 to N ms (1)
  --sync-ms N            a disk sync takes 0.1 to N ms (2)`

const { values } = flagsOf(USAGE, {
  options: {
    groups: { type: 'string', default: '20' },
    cuts: { type: 'string', default: '20' },
    'network-ms': { type: 'string', default: '1' },
    'sync-ms': { type: 'string', default: '2' },
  },
})

const groups = Number(values.groups)
const options = {
  groups,
  shardCount: groups,
  weather: { ...CALM, delayMax: 1000 * Number(values['network-ms']) },
  syncMax: 1000 * Number(values['sync-ms']),
}

await Scenario.play(options, async scenario => {
  const { world } = scenario.cluster
  const { capture } = scenario.backup()
  scenario.keepWriting(1)
  const haveLeaders = () => new Set(scenario.history.map(({ client }) => client)).size === groups
  await scenario.tasks.until(haveLeaders, 10_000)
  await capture.cut()
  await scenario.tasks.sleep(100)
  const times = {
    'fence to release': [],
    'slowest write, with a cut': [],
    'slowest write, without': [],
  }
  const [cuts, withCut, without] = Object.values<number[]>(times)
  while (cuts.length < Number(values.cuts)) {
    const cutAt = world.now
    const { tookMs } = await capture.cut()
    await scenario.tasks.sleep(tookMs)
    cuts.push(tookMs)
    withCut.push(scenario.longestWriteMs(cutAt))
    const restAt = world.now
    await scenario.tasks.sleep((restAt - cutAt) / 1000)
    without.push(scenario.longestWriteMs(restAt))
  }
  const rows = Object.entries<number[]>(times).map(([name, all]) => {
    const sorted = all.toSorted((a, b) => a - b)
    return [name, sorted[all.length >> 1].toFixed(1), sorted[all.length - 1].toFixed(1)]
  })
  console.log(columns([[`${groups} GROUPS, ${cuts.length} CUTS`, 'MEDIAN MS', 'MAX MS'], ...rows]))
})
