// The same offered load on deployments of more and more groups. With a core for each process, the
// busiest one bounds the throughput, so its CPU time per request shows what further machines gain.

import { costOf } from '../../support/cluster/process-cost.ts'
import { pause } from '../chaos/command.ts'
import { flagsOf } from '../usage.ts'
import { Deployed } from './deployed.ts'
import { type Drive, drive } from './drive.ts'
import { IDLE_HEADS, idleRows } from './idle-figures.ts'
import { memoryOf } from './program.ts'
import { markdownTable } from './table.ts'

const USAGE = `npm run lab -- scale-out [--groups 1,2,4,8] [--rate 50] [--seconds 15] [--warmup 20]

A Clerk offers --rate puts per second. Choose a rate that the most groups sustain on this machine.
The idle figures are taken after the load.

  --idle        no load: rest for --warmup seconds, then measure each kind of process; needs ss.
                A connection between machines counts for the process that dialled it
  --build DIR   run another built checkout`

const options = {
  groups: { type: 'string', default: '1,2,4,8' },
  rate: { type: 'string', default: '50' },
  seconds: { type: 'string', default: '15' },
  warmup: { type: 'string', default: '20' },
  idle: { type: 'boolean', default: false },
  build: { type: 'string' },
} as const
const { values } = flagsOf(USAGE, { options }, ['rate', 'seconds', 'warmup'])
const seconds = Number(values.seconds)
const LOAD: Drive = {
  target: 'clerk',
  op: 'put',
  clients: 64,
  keys: 20_000,
  rate: Number(values.rate),
}
/** Until a leader counts as idle, and its store is flushed. */
const REST_MS = 6_000
const TICK_MS = 10
const HEADS = [
  'groups',
  'puts/s',
  'busiest host',
  'shardmasters',
  'archive',
  'all',
  'idle, of a core',
  'idle memory',
]

const sum = (numbers: readonly number[]): number => numbers.reduce((one, other) => one + other, 0)

/** Starts to count. The result lists the ticks since then of the processes that run a program. */
function ticksFromNow({ pids }: Deployed): (program?: string) => readonly number[] {
  const before = pids.map(costOf)
  return (program = '') =>
    before
      .filter(({ command }) => command.includes(program))
      .map(({ pid, ticks }) => costOf(pid).ticks - ticks)
}

async function idleCells(system: Deployed): Promise<readonly string[]> {
  await pause(REST_MS)
  const ticks = ticksFromNow(system)
  await pause(seconds * 1000)
  const bytes = sum(system.pids.map(pid => memoryOf(pid).anonymous))
  return [`${Math.round(sum(ticks()) / seconds)} %`, `${Math.round(bytes / 1e6)} MB`]
}

async function loadCells(system: Deployed): Promise<readonly string[]> {
  const warmup = Number(values.warmup)
  await pause(warmup * 1000)
  // CPU time is sampled inside one run of the generator, without its start and its TLS handshakes.
  const sample = async (): Promise<readonly number[]> => {
    await pause(warmup * 1000)
    const ticks = ticksFromNow(system)
    await pause(seconds * 1000)
    const others = ['start-shardmaster', 'start-archive', ''].map(program => sum(ticks(program)))
    return [Math.max(...ticks('start-host'), ...ticks('start-shardkv')), ...others]
  }
  const [{ perSecond, failed }, parts] = await Promise.all([
    drive(system, { ...LOAD, warmup }, { seconds, generator: 'load' }),
    sample(),
  ])
  if (failed > 0) throw new Error(`${failed} puts failed`)
  return [
    `${Math.round(perSecond)}`,
    ...parts.map(part => `${((TICK_MS * part) / (seconds * perSecond)).toFixed(2)} ms`),
  ]
}

async function rowsOf(system: Deployed): Promise<readonly (readonly string[])[]> {
  if (!values.idle) return [[...(await loadCells(system)), ...(await idleCells(system))]]
  await pause(Number(values.warmup) * 1000)
  return idleRows(system, seconds)
}

console.log(markdownTable(values.idle ? ['groups', ...IDLE_HEADS] : HEADS, []))
for (const groups of values.groups.split(',').map(Number)) {
  const system = await Deployed.start({ groups, root: values.build })
  try {
    for (const cells of await rowsOf(system)) console.log(`| ${[groups, ...cells].join(' | ')} |`)
  } finally {
    await system.stop()
  }
}
