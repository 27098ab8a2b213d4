// Commits on ten hot accounts as the number of clients grows, by simulation.

import { columns } from '../../ops/views/cluster-view.ts'
import { measureHotAccounts } from '../simulation/hot-accounts.ts'
import { flagsOf } from './usage.ts'

const USAGE = `npm run lab -- contention [flags]

  --work LIST       transact, adds (both)
  --versions LIST   cluster versions (3,4)
  --clients LIST    each in a closed loop (1,4,16,64,256,1024)
  --width N         accounts in one transfer (2)
  --across          only transfers that involve both groups
  --ms N            virtual time measured, after half as much to warm up (2000)`

const { values } = flagsOf(USAGE, {
  options: {
    work: { type: 'string', default: 'transact,adds' },
    versions: { type: 'string', default: '3,4' },
    clients: { type: 'string', default: '1,4,16,64,256,1024' },
    width: { type: 'string', default: '2' },
    across: { type: 'boolean', default: false },
    ms: { type: 'string', default: '2000' },
  },
})

const measureMs = Number(values.ms)
const common = {
  measureMs,
  warmUpMs: measureMs / 2,
  width: Number(values.width),
  isAcross: values.across,
}
const HEADER = ['CLIENTS', 'COMMITS/S', 'ACROSS GROUPS', 'FAILED', 'P99 MS', 'LONGEST GET MS']

for (const work of values.work.split(',')) {
  if (work !== 'transact' && work !== 'adds') throw new Error(`--work: ${work} is unknown`)
  for (const version of values.versions.split(',').map(Number)) {
    const rows = [[...HEADER, 'RESPONSES/COMMIT']]
    for (const clients of values.clients.split(',').map(Number)) {
      const figures = await measureHotAccounts({ ...common, work, version, clients })
      const { commitsPerSecond, acrossPerSecond, failed, p99Ms, longestGetMs } = figures
      const whole = [clients, commitsPerSecond, acrossPerSecond, failed, p99Ms, longestGetMs]
      rows.push([...whole.map(figure => figure.toFixed(0)), figures.responsesPerCommit.toFixed(1)])
    }
    console.log(`${work} at cluster version ${version}\n${columns(rows)}\n`)
  }
}
