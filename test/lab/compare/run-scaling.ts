// npm run scaling: how the cost of an operation grows, of Shardglass by itself.

import { flagsOf } from '../usage.ts'
import { Bench, INTERRUPTED } from './bench.ts'
import { type Drive, drive, type Figures, httpGenerator } from './drive.ts'
import { busyness, describeMachine } from './machine.ts'
import { spreadOf } from './pairs.ts'
import { memoryOf } from './program.ts'
import { type Growth, growthText, writeSection } from './report.ts'
import type { ShardglassPlan } from './shardglass.ts'
import { markdownTable } from './table.ts'
import { WARM_UP_SECONDS, warmUp } from './warm-up.ts'

type Point = {
  readonly text: string
  readonly plan?: Partial<ShardglassPlan>
  readonly load: Partial<Drive>
  /** So many keys are put in before it is measured. */
  readonly fill?: number
}

const HELP = `npm run scaling -- [flags]: how the cost of an operation grows

  --of LIST         value,batch,replicas,shards,keys,clients, or some of them (default all)
  --times N         measurements of each point (default 3), of --seconds S (3)
  --warmup S        of each system before it is measured (default ${WARM_UP_SECONDS})
  --markdown FILE   writes the tables into its section
  --folder DIR      where the systems keep their data`

const options = {
  of: { type: 'string', default: 'value,batch,replicas,shards,keys,clients' },
  times: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: String(WARM_UP_SECONDS) },
  markdown: { type: 'string' },
  folder: { type: 'string' },
} as const
const { values } = flagsOf(HELP, { options }, ['seconds', 'warmup', 'times'])

const BASE: Drive = { target: 'shardglass', op: 'put', clients: 64 }
const FILL = { clients: 4, batch: 1_000, distribution: 'sequential', valueBytes: 100 } as const
const FILL_SECONDS_MAX = 3_600

const whole = (value: number): string => value.toLocaleString('en-US')

/** What grows → its points; all else is as in `npm run compare`: 64 clients put 256 bytes. */
const DIMENSIONS: Readonly<Record<string, readonly Point[]>> = {
  value: [16, 256, 4_096, 65_536, 1_048_576].map(valueBytes => ({
    text: `bytes in a value: ${whole(valueBytes)}`,
    load: { valueBytes, clients: 16, keys: 100 },
  })),
  batch: [1, 8, 64, 250, 1_000].map(batch => ({
    text: `puts in a request: ${whole(batch)}`,
    load: { clients: 4, isOwn: true, ...(batch > 1 && { batch }) },
  })),
  replicas: [1, 3, 5].map(replicas => ({
    text: `replicas: ${replicas}`,
    plan: { replicas },
    load: {},
  })),
  shards: [10, 100, 1_000, 10_000].map(shards => ({
    text: `shards: ${whole(shards)}`,
    plan: { shards },
    load: {},
  })),
  keys: [1e3, 1e4, 1e5, 1e6, 1e7].map(keys => ({
    text: `keys: ${whole(keys)}`,
    load: { keys, valueBytes: 100, isOwn: true },
    fill: keys,
  })),
  clients: [1, 4, 16, 64, 256, 1_024, 4_096].map(clients => ({
    text: `clients: ${whole(clients)}`,
    load: { clients },
  })),
}

/** The last two are printed, and not written to the page. */
const HEADS = ['', 'puts per second', 'p99 ms', 'CPU µs', 'p50 ms', 'leader, MB']
const PAGE_HEADS = HEADS.slice(0, 4)

async function measure(bench: Bench, point: Point): Promise<readonly string[]> {
  const system = await bench.haveOnly(point.plan ?? {})
  const generator = httpGenerator(null)
  const load: Drive = { ...BASE, ...point.load }
  if (point.fill !== undefined) {
    const filling = { ...BASE, ...FILL, keys: point.fill, count: point.fill }
    await drive(system, filling, { seconds: FILL_SECONDS_MAX, generator: 'load' })
  }
  await warmUp(system, load, { seconds: Number(values.warmup), generator })
  const runs: Figures[] = []
  for (let time = 0; time < Number(values.times); time++) {
    runs.push(await drive(system, load, { seconds: Number(values.seconds), generator }))
  }
  const median = (figure: keyof Figures): number => spreadOf(runs.map(run => run[figure])).median
  const { anonymous } = memoryOf((await system.leader()).pid)
  return [
    point.text,
    whole(Math.round(median('perSecond'))),
    median('p99').toFixed(2),
    median('systemMicros').toFixed(1),
    median('p50').toFixed(2),
    (anonymous / 1e6).toFixed(0),
  ]
}

/** One thing that grows; a point that fails is told, and left out. */
async function measureAll(bench: Bench, name: string): Promise<Growth> {
  const points: (readonly string[])[] = []
  console.log(`\n${markdownTable([name, ...HEADS.slice(1)], [])}`)
  for (const point of DIMENSIONS[name] ?? []) {
    try {
      const cells = await measure(bench, point)
      console.log(`| ${cells.join(' | ')} |`)
      points.push(cells.slice(0, PAGE_HEADS.length))
    } catch (error) {
      if (bench.isClosed) break
      console.log(`FAILED: ${point.text}: ${error instanceof Error ? error.message : error}`)
    }
  }
  return points
}

async function main(): Promise<number> {
  const names = values.of.split(',')
  const unknown = names.find(name => DIMENSIONS[name] === undefined)
  if (unknown !== undefined) {
    console.error(`scaling: no ${unknown}; there are ${Object.keys(DIMENSIONS).join(', ')}`)
    return 2
  }
  const bench = new Bench(values.folder)
  bench.closeOnSignals()
  const machine = [...describeMachine(bench.folder), busyness()]
  try {
    const growths: Growth[] = []
    for (const name of names) growths.push(await measureAll(bench, name))
    if (bench.isClosed) return INTERRUPTED
    if (values.markdown !== undefined) {
      writeSection(values.markdown, 'scaling', growthText(machine, PAGE_HEADS, growths))
    }
    return 0
  } finally {
    await bench.close()
  }
}

process.exitCode = await main()
