// What recording, probing, hot keys and the audit cost together. They have no switches, so this build
// takes turns with a build without them. Each side has its archive, and a dashboard that nobody visits.

import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { flagsOf } from '../usage.ts'
import { httpGenerator } from './drive.ts'
import { busyness } from './machine.ts'
import { measurePairs, spreadOf } from './pairs.ts'
import { cpuMicros } from './program.ts'
import { Shardglass } from './shardglass.ts'
import { warmUp } from './warm-up.ts'

const USAGE = `npm run lab -- observe-cost --against DIR [--pairs 10] [--seconds 10] [--warmup 10] [--clients 64]

DIR is a built checkout; commit 0f15f51b is the last without these features.
A turn of 10 s includes one whole round of the dashboard's polling.`

const options = {
  against: { type: 'string', default: '' },
  pairs: { type: 'string', default: '10' },
  seconds: { type: 'string', default: '10' },
  warmup: { type: 'string', default: '10' },
  clients: { type: 'string', default: '64' },
} as const
const { values } = flagsOf(USAGE, { options }, ['pairs', 'seconds', 'warmup', 'clients'])
if (values.against === '' || !existsSync(join(values.against, 'dist/dashboard/start.js'))) {
  console.error(`--against must name a built checkout\n\n${USAGE}`)
  process.exit(2)
}
const load = { target: 'shardglass', op: 'put', clients: Number(values.clients) } as const
const generator = httpGenerator(null)
const systems: Shardglass[] = []

const COLUMNS = {
  perSecond: 'puts per second',
  p99: 'p99, ms',
  systemMicros: 'CPU per put, µs',
  nodes: '  nodes',
  archive: '  archive',
  dashboard: '  dashboard',
}

/** Adds each kind of process's part of the CPU per put. */
async function withBreakdown(system: Shardglass, run) {
  const read = () => [system.pids, ...system.services.map(({ pid }) => [pid])].map(cpuMicros)
  // The other side's dashboard would go on polling, and its cost would fall on both sides alike.
  const idle = systems.find(other => other !== system).services.at(-1).pid
  process.kill(idle, 'SIGSTOP')
  const before = read()
  const figures = await run().finally(() => process.kill(idle, 'SIGCONT'))
  if (figures.failed > 0) throw new Error(`${figures.failed} puts failed`)
  const [all, ...services] = read().map((micros, at) => micros - before[at])
  const [archive, dashboard] = services.map(micros => (micros / all) * figures.systemMicros)
  return { ...figures, archive, dashboard, nodes: figures.systemMicros - archive - dashboard }
}

async function start(build: { readonly root?: string }) {
  const plan = { folder: tmpdir(), replicas: 3, shards: 64, env: {}, hasDashboard: true }
  const system = await Shardglass.start({ ...plan, ...build })
  systems.push(system)
  await warmUp(system, load, { seconds: Number(values.warmup), generator })
  return { system, load, beside: withBreakdown }
}

function row(title: string, ours: string, theirs: string, ratio: string): void {
  console.log(`${title.padEnd(18)}${ours.padStart(12)}${theirs.padStart(12)}   ${ratio}`.trimEnd())
}

try {
  console.log(busyness())
  const turn = ({ perSecond, systemMicros }) =>
    `${Math.round(perSecond)}/s at ${systemMicros.toFixed(1)} µs`
  const pairs = await measurePairs(await start({}), await start({ root: values.against }), {
    ...{ pairs: Number(values.pairs), seconds: Number(values.seconds), generator },
    onPair: ({ ours, theirs }) => console.log(`this ${turn(ours)}, other ${turn(theirs)}`),
  })
  row('median', 'this build', 'other build', 'ratio within pairs (range)')
  for (const [name, title] of Object.entries(COLUMNS)) {
    const of = side => spreadOf(pairs.map(pair => pair[side][name])).median.toFixed(2)
    const { median, min, max } = spreadOf(pairs.map(pair => pair.ours[name] / pair.theirs[name]))
    const ratio = `${median.toFixed(3)} (${min.toFixed(3)} to ${max.toFixed(3)})`
    row(title, of('ours'), of('theirs'), Number.isFinite(median + max) ? ratio : '')
  }
} finally {
  await Promise.all(systems.map(system => system.stop()))
}
