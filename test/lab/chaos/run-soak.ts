// npm run soak -- --minutes 60 [--rate OPS-PER-SECOND] [--warm-up MINUTES] [--samples FILE] [--lazy]
// npm run soak -- --read FILE [--warm-up MINUTES]: the table of an earlier soak's samples.
// A steady load, by default half of what the machine takes, and how memory, files, log and disk develop.
// Before that, all that the machine takes until the groups' logs hold as much as they ever do: a bound
// that is reached in the middle of the measurement looks like a leak. The nodes collect their garbage
// every few seconds (collect-garbage.mjs), with --lazy when V8 likes.
// Prints a table every ten minutes and at the end.

import { appendFileSync, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { columns } from '../../../ops/cluster-state/cluster-view.ts'
import { LOG_RETAINED_BYTES, LOG_RETAINED_SLOTS } from '../../../server/base/limits.ts'
import { Random } from '../history/random.ts'
import { ChaosCluster } from './cluster.ts'
import { eventually, pause } from './command.ts'
import { inRoom, type Room } from './isolation.ts'
import { type Growth, growthOf, type Sample, sampleAll, summaryOf } from './soak.ts'
import { SteadyLoad } from './steady-load.ts'

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    rate: { type: 'string' },
    'warm-up': { type: 'string' },
    samples: { type: 'string' },
    lazy: { type: 'boolean', default: false },
    read: { type: 'string' },
  },
})

const WRITERS = 16
/** As long as a process takes to its next collection (collect-garbage.mjs), and a little. */
const EVERY_MS = 11_000
const REPORT_MINUTES = 10
const FILL_EVERY_MS = 10_000
const FILL_MS_MAX = 900_000
/** A log that has all it may keep forgets a sixteenth of it at once. */
const FULL = 0.9

function load(cluster: ChaosCluster, everyMs: number): SteadyLoad {
  const random = new Random(1, 'soak')
  const shape = { writers: WRITERS, valueBytes: 256, keys: 2_000, reads: 0.5, attemptMs: 2_000 }
  return new SteadyLoad({ cluster, random, everyMs, ...shape })
}

/** Fills the logs without any rest. Returns the operations per second. */
async function fill(cluster: ChaosCluster): Promise<number> {
  const startedAt = performance.now()
  const full = load(cluster, 0)
  await pause(FILL_EVERY_MS)
  await eventually(() => areLogsFull(cluster), FILL_MS_MAX, FILL_EVERY_MS)
  await full.stop()
  const seconds = (performance.now() - startedAt) / 1_000
  console.log(`filled the logs for ${seconds.toFixed(0)} s`)
  return full.answers.length / seconds
}

async function areLogsFull(cluster: ChaosCluster): Promise<boolean> {
  const samples = await sampleAll(cluster, 0)
  const groups = samples.filter((_, index) => (cluster.members[index]?.gid ?? 0) > 0)
  return groups.every(
    ({ logEntries, logBytes }) =>
      logEntries >= FULL * LOG_RETAINED_SLOTS || logBytes >= FULL * LOG_RETAINED_BYTES,
  )
}

/** What the shardmasters, and what the replicas of groups, grow by together. */
function growth(samples: readonly Sample[], warmUp: number): string {
  const lines = summaryOf(samples, warmUp)
  const isMaster = ({ name }: { readonly name: string }): boolean => name.startsWith('sm')
  const said = ({ mean, error }: Growth): string => `${mean.toFixed(2)} ± ${error.toFixed(2)} MB/h`
  const masters = said(growthOf(lines.filter(isMaster)))
  const replicas = said(growthOf(lines.filter(line => !isMaster(line))))
  return `on average a shardmaster grew by ${masters}, a replica by ${replicas}`
}

function table(samples: readonly Sample[], warmUp: number): string {
  const span = ([least, most]: readonly [number, number]): string =>
    `${least.toFixed(0)}-${most.toFixed(0)}`
  const rows = summaryOf(samples, warmUp).map(line => [
    line.name,
    line.rssFirst.toFixed(1),
    line.rssLast.toFixed(1),
    line.rssSlope.toFixed(2),
    line.ownSlope.toFixed(2),
    span(line.files),
    span(line.sockets),
    span(line.diskMegabytes),
    String(line.logEntriesMax),
    line.logMegabytesMax.toFixed(1),
  ])
  const head = [
    'NODE',
    'RSS MB',
    'NOW',
    'MB/H',
    'OWN MB/H',
    'FILES',
    'SOCKETS',
    'DISK MB',
    'LOG ENTRIES',
    'LOG MB',
  ]
  return columns([head, ...rows])
}

async function main(room: Room): Promise<number> {
  const minutes = Number(values.minutes)
  const warmUp = Number(values['warm-up'] ?? minutes / 4)
  const preload = new URL('collect-garbage.mjs', import.meta.url)
  if (!values.lazy) process.env.NODE_OPTIONS = `--import=${preload.href}`
  const cluster = await ChaosCluster.start({ room, layout: {}, sizes: [3, 3, 3], joining: [1, 2] })
  try {
    const most = await fill(cluster)
    const rate = Number(values.rate ?? most / 2)
    console.log(`${minutes} minutes at ${rate.toFixed(0)} operations/s, half of them reads`)
    const steady = load(cluster, (WRITERS / rate) * 1_000)
    const samples: Sample[] = []
    const startedAt = performance.now()
    let reported = 0
    for (let minute = 0; minute < minutes;) {
      minute = (performance.now() - startedAt) / 60_000
      const now = await sampleAll(cluster, minute, EVERY_MS)
      samples.push(...now)
      if (values.samples !== undefined) appendFileSync(values.samples, `${JSON.stringify(now)}\n`)
      if (minute < warmUp || minute < reported + REPORT_MINUTES) continue
      reported = minute
      console.log(`after ${minute.toFixed(0)} minutes\n${table(samples, warmUp)}`)
    }
    await steady.stop()
    console.log(table(samples, warmUp))
    console.log(growth(samples, warmUp))
    const waits = `longest wait ${steady.longestWaitMs.toFixed(0)} ms`
    console.log(`${steady.answers.length} answered, ${steady.failed} failed, ${waits}`)
    return cluster.endings.length === 0 && steady.failed === 0 ? 0 : 1
  } finally {
    await cluster.stop()
  }
}

/** Each line has what one look at all processes gave. */
function printOf(file: string): number {
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n')
  const samples = lines.flatMap((line): readonly Sample[] => JSON.parse(line))
  const warmUp = Number(values['warm-up'] ?? (samples.at(-1)?.minute ?? 0) / 4)
  console.log(`${table(samples, warmUp)}\n${growth(samples, warmUp)}`)
  return 0
}

process.exit(values.read === undefined ? await inRoom(main) : printOf(values.read))
