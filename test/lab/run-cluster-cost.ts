// How the traffic between replicas grows with the number of groups, by simulation (test/simulation/traffic.ts).

import { columns } from '../../ops/cluster-state/cluster-view.ts'
import { ALL, measureTraffic, SHARDMASTERS } from '../simulation/traffic.ts'
import { flagsOf } from './usage.ts'

const USAGE = `npm run lab -- cluster-cost [flags]

  --groups LIST    cluster sizes, in groups of three replicas: 2 to 1000 (10,100,300)
  --shards N       shards for each group: 2 to 1000 (4)
  --by-type        a row for each type of message`

const { values } = flagsOf(USAGE, {
  options: {
    groups: { type: 'string', default: '10,100,300' },
    shards: { type: 'string', default: '4' },
    'by-type': { type: 'boolean', default: false },
  },
})

const shards = Number(values.shards)
const sizes = values.groups.split(',').map(Number)
if (![...sizes, shards].every(n => Number.isInteger(n) && n >= 2 && n <= 1000)) {
  console.error(USAGE)
  process.exit(2)
}

const rows = [['GROUPS', 'PER', 'TRAFFIC', 'MESSAGES', 'BYTES']]
for (const groups of sizes) {
  const { put, idle, configuration } = await measureTraffic(groups, shards)
  for (const [unit, traffic] of Object.entries({ put, 'idle second': idle, configuration })) {
    for (const [name, { messages, bytes }] of traffic) {
      const isShown = values['by-type'] || name === ALL || name === SHARDMASTERS
      if (!isShown || Math.abs(messages) < 0.1) continue
      rows.push([String(groups), unit, name, messages.toFixed(1), bytes.toFixed(0)])
    }
  }
}
console.log(columns(rows))
