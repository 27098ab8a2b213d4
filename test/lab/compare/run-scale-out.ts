// The same offered load on deployments of more and more groups. With a core for each process, the
// busiest one bounds the throughput, so its CPU time per request shows what further machines gain.

import { costOf } from '../../support/cluster/process-cost.ts'
import { pause } from '../chaos/command.ts'
import { flagsOf } from '../usage.ts'
import { Deployed } from './deployed.ts'
import { type Drive, drive } from './drive.ts'
import { memoryOf } from './program.ts'
import { markdownTable } from './table.ts'

const USAGE = `npm run lab -- scale-out [--groups 1,2,4,8] [--rate 500] [--seconds 15] [--warmup 20]

A Clerk offers --rate puts per second. Choose a rate that the most groups sustain on this machine.
The idle figures are taken before the load.`

const options = {
  groups: { type: 'string', default: '1,2,4,8' },
  rate: { type: 'string', default: '500' },
  seconds: { type: 'string', default: '15' },
  warmup: { type: 'string', default: '20' },
} as const
const { values } = flagsOf(USAGE, { options }, ['rate', 'seconds', 'warmup'])
const seconds = Number(values.seconds)
const LOAD: Drive = { target: 'clerk', op: 'put', clients: 64, keys: 20_000 }
const HEADS = [
  'groups',
  'puts/s',
  'busiest replica',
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
  await pause(Number(values.warmup) * 1000)
  const ticks = ticksFromNow(system)
  await pause(seconds * 1000)
  const bytes = sum(system.pids.map(pid => memoryOf(pid).anonymous))
  return [`${Math.round(sum(ticks()) / seconds)} %`, `${Math.round(bytes / 1e6)} MB`]
}

async function loadCells(system: Deployed): Promise<readonly string[]> {
  await drive(system, LOAD, { seconds: Number(values.warmup), generator: 'load' })
  const ticks = ticksFromNow(system)
  const offered = { ...LOAD, rate: Number(values.rate) }
  const { perSecond, failed, systemMicros } = await drive(system, offered, {
    seconds,
    generator: 'load',
  })
  if (failed > 0) throw new Error(`${failed} puts failed`)
  const all = sum(ticks())
  const parts = [
    Math.max(...ticks('start-shardkv')),
    sum(ticks('start-shardmaster')),
    sum(ticks('start-archive')),
    all,
  ]
  return [
    `${Math.round(perSecond)}`,
    ...parts.map(part => `${Math.round((part / all) * systemMicros)} µs`),
  ]
}

console.log(markdownTable(HEADS, []))
for (const groups of values.groups.split(',').map(Number)) {
  const system = await Deployed.start({ groups })
  try {
    const idle = await idleCells(system)
    console.log(`| ${[groups, ...(await loadCells(system)), ...idle].join(' | ')} |`)
  } finally {
    await system.stop()
  }
}
