// How long transactions over many shards take, by simulation. Times are virtual: they count the network and the disks,
// and no processor.

import { columns } from '../../ops/views/cluster-view.ts'
import { increment, onSlowDisks, patientClerk, wideKeys } from '../simulation/wide-transactions.ts'
import { flagsOf } from './usage.ts'

const USAGE = `npm run lab -- wide-transactions [flags]

  --keys N          of each transaction, spread over 64 shards (200)
  --groups N        of three replicas (2)
  --clients LIST    each runs five transactions on the same keys (1,4)
  --sync-ms LIST    time of a disk sync (1,200)`

const { values } = flagsOf(USAGE, {
  options: {
    keys: { type: 'string', default: '200' },
    groups: { type: 'string', default: '2' },
    clients: { type: 'string', default: '1,4' },
    'sync-ms': { type: 'string', default: '1,200' },
  },
})

const TURNS = 5
const keys = wideKeys(Number(values.keys))

function measure(syncMs: number, clients: number) {
  return onSlowDisks({ groups: Number(values.groups), syncMs }, async scenario => {
    const results: Awaited<ReturnType<typeof increment>>[] = []
    const run = async () => {
      const clerk = await patientClerk(scenario, keys[0])
      for (let turn = 0; turn < TURNS; turn++) {
        results.push(await increment(scenario, clerk, keys))
        // A single client is not to meet the locks of its own last transaction.
        if (clients === 1) await scenario.tasks.sleep(200 + 10 * syncMs)
      }
    }
    await Promise.all(Array.from({ length: clients }, run))
    return results.sort((one, other) => one.ms - other.ms)
  })
}

const rows = [['SYNC MS', 'CLIENTS', 'COMMITTED', 'MEDIAN MS', 'ITS SLOTS', 'MAX MS']]
for (const syncMs of values['sync-ms'].split(',')) {
  for (const clients of values.clients.split(',')) {
    const all = await measure(Number(syncMs), Number(clients))
    const committed = all.filter(({ outcome }) => outcome === 'ok').length
    const { ms, slots } = all[all.length >> 1]
    const figures = [ms, slots, all[all.length - 1].ms].map(figure => figure.toFixed(0))
    rows.push([syncMs, clients, `${committed} of ${all.length}`, ...figures])
  }
}
console.log(columns(rows))
