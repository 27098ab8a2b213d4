// Overwrites the keys of a deployment's keyspace until ten times its quota is written, with watchers
// and without any command. Exit code 1 if a call fails, an event is missing, a process ends, or
// memory or disk use still grows in the second half.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { columns } from '../../../ops/cluster-state/cluster-view.ts'
import { bytesBelow, leastMemory, slopeOf } from '../chaos/soak.ts'
import { Deployed } from '../compare/deployed.ts'
import { cpuMicros } from '../compare/program.ts'
import { flagsOf } from '../usage.ts'
import { BYTES_PER_SECOND, Overwrites } from './overwrites.ts'

const HELP = `npm run lab -- keyspace-soak [--minutes 60]

Overwrites ten times a keyspace's quota, under watchers. Memory and disk use must level off.
The quota and the retention scale with the duration, which is at least 3 minutes.`
const options = { minutes: { type: 'string', default: '60' } } as const
const SECONDS = 60 * Math.max(3, Number(flagsOf(HELP, { options }, ['minutes']).values.minutes))

const QUOTAS = 10
const QUOTA_BYTES = Math.floor((SECONDS * BYTES_PER_SECOND) / QUOTAS)
/** The history that this keeps is a quarter of the quota. */
const RETENTION_SECONDS = Math.floor(SECONDS / QUOTAS / 4)
/** Full collections cost more than the load, so a long run has fewer. */
const COLLECT_MS = Math.min(60_000, (1_000 * SECONDS) / 12)
/** What may be gained over the second half. A log takes and frees 16 MB of disk at a time. */
const GROWTH_MEGABYTES_MAX = { memory: 10, disk: 32 } as const
/** An archive grows up to its limit by design, so it gets the lowest. */
const ARCHIVE_BYTES = '16MB'
const MEGABYTE = 1024 * 1024

type Series = {
  readonly name: string
  readonly kind: keyof typeof GROWTH_MEGABYTES_MAX
  readonly points: [minute: number, megabytes: number][]
}

/** Its memory leaves out mapped files, which the kernel can drop. */
function processesOf({ machines }: Deployed): readonly (Series & { readonly pid: number })[] {
  return machines.flatMap((pids, index) =>
    pids.map((pid, place) => {
      const program = /start-(\w+)\.js|(dashboard)\/start/.exec(
        readFileSync(`/proc/${pid}/cmdline`, 'utf8'),
      )
      const name = place === 0 ? 'agent' : (program?.[1] ?? program?.[2] ?? pid)
      return { name: `m${index + 1} ${name}`, kind: 'memory', points: [], pid }
    }),
  )
}

function foldersOf({
  machines,
  cluster,
}: Deployed): readonly (Series & { readonly path: string })[] {
  return machines.flatMap((_, index) => {
    const data = join(cluster.home(index + 1), 'data')
    return readdirSync(data, { withFileTypes: true })
      .filter(entry => entry.isDirectory())
      .map(({ name }) => ({
        name: `m${index + 1} ${name}`,
        kind: 'disk',
        points: [],
        path: join(data, name),
      }))
  })
}

/** Prints each series, and returns whether all have levelled off. */
function judge(all: readonly Series[], minutes: number): boolean {
  const rows = all.map(({ name, kind, points }) => {
    const late = points.filter(([minute]) => minute >= minutes / 2)
    const growth = (slopeOf(late) * minutes) / 2
    const figures = [points[0][1], late[0][1], late.at(-1)[1], growth].map(one => one.toFixed(1))
    return [name, kind, ...figures, growth > GROWTH_MEGABYTES_MAX[kind] ? 'grows' : 'level']
  })
  console.log(columns([['WHAT', 'OF', 'FIRST MB', 'HALFWAY', 'LAST', 'TREND', ''], ...rows]))
  const growing = all.filter((_, index) => rows[index].at(-1) === 'grows')
  // The whole series tells a leak from a late step.
  for (const { name, kind, points } of growing)
    console.log(
      `${name}, ${kind}: ${points.map(([, megabytes]) => megabytes.toFixed(0)).join(' ')}`,
    )
  return growing.length === 0
}

async function soak(system: Deployed, load: Overwrites): Promise<boolean> {
  const processes = processesOf(system)
  const folders = foldersOf(system)
  const pids = processes.map(({ pid }) => pid)
  const microsBefore = cpuMicros(pids)
  const startedAt = performance.now()
  let isRunning = true
  let minutes = 0
  void load.run(QUOTAS * QUOTA_BYTES).then(() => {
    isRunning = false
  })
  while (isRunning) {
    // Throws once a process has ended.
    const least = await leastMemory(processes, COLLECT_MS)
    minutes = (performance.now() - startedAt) / 60_000
    for (const [index, { points }] of processes.entries())
      points.push([minutes, least[index].ownMegabytes])
    for (const { path, points } of folders) points.push([minutes, bytesBelow(path) / MEGABYTE])
  }
  const isLevel = judge([...processes, ...folders], minutes)
  const percent = (cpuMicros(pids) - microsBefore) / minutes / 600_000
  const written = `${load.puts} puts, ${(load.bytes / MEGABYTE).toFixed(0)} MB, ${load.events} events`
  console.log(`${written} in ${minutes.toFixed(1)} minutes, at ${percent.toFixed(0)} % of a core`)
  console.log(await system.cluster.shardctl('keyspace', 'list'))
  if (load.fault !== null) console.log(`FAILED: ${load.fault}`)
  return isLevel && load.fault === null
}

const preload = new URL(`../chaos/collect-garbage.mjs?ms=${COLLECT_MS}`, import.meta.url)
process.env.NODE_OPTIONS = `--import=${preload.href}`
process.env.SHARDGLASS_KEEP_BYTES = ARCHIVE_BYTES
const settings = ['--quota', `${QUOTA_BYTES}`, '--retention', `${RETENTION_SECONDS}s`]
const system = await Deployed.startKeyspace({ settings })
const load = new Overwrites(system)
try {
  process.exitCode = (await soak(system, load)) ? 0 : 1
} catch (error) {
  console.log(system.cluster.report())
  throw error
} finally {
  load.close()
  await system.stop()
}
