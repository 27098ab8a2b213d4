// Measures how the cost of loading, healing, moving and backing up data grows with its size, on four
// machines with TLS. Fails if the client does, or if a cost more than doubles between two sizes.
//
// MB count keys and values once. CPU covers all machines and shardctl, bytes sent are all traffic
// on loopback, and memory leaves out mapped files. Starts and idle work count too, which weighs on
// a small size. A light client does not slow bulk work, so it waits for the saturated cores.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { columns } from '../../../ops/cluster-state/cluster-view.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { flagsOf } from '../usage.ts'
import { Bench, type Result } from './bench.ts'
import { Data } from './data.ts'
import { PHASES } from './phases.ts'

const NAMES = Object.keys(PHASES)
const USAGE = `npm run lab -- size [flags]

  --scales LIST    1 is 2 GB in 16 kB values and 2 million small keys, and needs 25 GB of disk (0.1)
  --phases LIST    of ${NAMES.join(', ')} (all); load always runs
  --rate N|half    the client's puts a second (10); half: of the most that the cluster takes
  --root DIR       another checkout that has been built`

const GROWTH_MAX = 2
/** The costs that may grow by `GROWTH_MAX` from the first size to a later one. */
const COSTS: Readonly<Record<string, (result: Result) => number>> = {
  'CPU ms per MB': ({ cpuSeconds, megabytes }) => (1000 * cpuSeconds) / megabytes,
  'MB sent per MB': ({ sentMb, megabytes }) => sentMb / megabytes,
  'largest process, MB': ({ largestMb }) => largestMb,
  'all processes, MB': ({ totalMb }) => totalMb,
}

const { values } = flagsOf(USAGE, {
  options: {
    scales: { type: 'string', default: '0.1' },
    phases: { type: 'string', default: NAMES.join() },
    rate: { type: 'string', default: '10' },
    root: { type: 'string', default: ROOT },
  },
})
const scales = values.scales.split(',').map(Number)
const chosen = values.phases.split(',')
const rate = values.rate === 'half' ? 'half' : Number(values.rate)
const isRateValid = rate === 'half' || rate >= 0
if (!isRateValid || !scales.every(scale => scale > 0) || chosen.some(one => !NAMES.includes(one))) {
  console.error(USAGE)
  process.exit(2)
}
const wanted = new Set(['load', ...chosen, ...chosen.map(name => PHASES[name].needs)])

function figure(value: number): string {
  return Number.isFinite(value) && value > 0 ? String(Number(value.toPrecision(3))) : ''
}

function table(results: readonly Result[]): string {
  const rows = results.map(result => {
    const { name, megabytes, seconds, diskMb, p99Ms } = result
    const costs = Object.values(COSTS).map(costOf => costOf(result))
    return [name, ...[megabytes, seconds, megabytes / seconds, ...costs, diskMb].map(figure), p99Ms]
  })
  return columns([['', 'MB', 's', 'MB/s', ...Object.keys(COSTS), 'disk, MB', 'p99 ms'], ...rows])
}

async function run(scale: number): Promise<Bench> {
  const data = new Data(scale)
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-size-'))
  const backupFile = join(folder, 'all.backup')
  const bench = new Bench({ data, rate, root: resolve(values.root), backupFile })
  console.log(`${data.keys} keys, ${data.megabytes.toFixed(0)} MB`)
  try {
    await bench.deploy()
    await bench.startClient()
    for (const name of NAMES) if (wanted.has(name)) await PHASES[name].run(bench)
    if (bench.hasAllData) await bench.expectKeys(data.keys)
  } catch (error) {
    console.error(bench.deployment?.cluster.report())
    bench.failures.push(error.stack)
  }
  await bench.stop()
  rmSync(folder, { recursive: true })
  console.log(`\n${table(bench.results)}\n`)
  return bench
}

function excessiveGrowth(small: Result, large: Result | undefined): readonly string[] {
  if (large === undefined) return []
  return Object.entries(COSTS).flatMap(([cost, costOf]) => {
    const growth = costOf(large) / costOf(small)
    return growth > GROWTH_MAX ? [`${small.name}: "${cost}" grew ${figure(growth)} times`] : []
  })
}

const benches: Bench[] = []
for (const scale of scales) benches.push(await run(scale))
const failures = benches.flatMap(({ results, failures: own }) => [
  ...own,
  ...benches[0].results.flatMap((small, index) => excessiveGrowth(small, results[index])),
])
console.log(
  failures.length === 0 ? 'no request failed, and no bound was exceeded' : failures.join('\n'),
)
process.exitCode = failures.length === 0 ? 0 : 1
