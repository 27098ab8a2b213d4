// npm run archive-bench [-- --spans 5000000 --gzip --sync full --export]: what the archive takes and how it
// answers. Four leaders send batches of instances as nodes do; the archive has one core for itself where
// taskset is there. Meanwhile and afterwards it is asked.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { gzipSync } from 'node:zlib'
import type { Found } from '../../ops/archive/client.ts'
import { spawnShardctl } from '../support/cluster/shardctl-process.ts'
import { INSTANCE_EVENTS, LeadersBatches } from '../support/traces/archive-load.ts'
import { ArchiveProcess, READER } from '../support/traces/archive-process.ts'

const { values } = parseArgs({
  options: {
    spans: { type: 'string', default: '5000000' },
    export: { type: 'boolean', default: false },
    gzip: { type: 'boolean', default: false },
    sync: { type: 'string', default: 'normal' },
    folder: { type: 'string', default: tmpdir() },
  },
})
/** As many as a node sends at once. */
const BATCH_SPANS = 512
const QUESTIONS = 200
const ASK_EVERY_MS = 200
const GROUPS = 4
const total = Number(values.spans)
const folder = mkdtempSync(join(values.folder, 'archive-bench-'))
const hasTaskset = spawnSync('taskset', ['--version']).status === 0
const archive = new ArchiveProcess(folder, {
  flags: ['--sync', values.sync],
  runner: hasTaskset ? ['taskset', '-c', '0'] : [],
})
/** Slots of each group that are stored. */
const stored = new Array<number>(GROUPS).fill(0)

/** Of a process, user and system, in s. */
function cpuSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
  return (Number(fields[11]) + Number(fields[12])) / 100
}

async function send(gid: number, count: number): Promise<void> {
  const batches = new LeadersBatches(gid, 0)
  for (let done = 0; done < count; done += BATCH_SPANS) {
    const plain = batches.encode(done + 1, BATCH_SPANS, Date.now() * 1_000)
    const body = values.gzip ? gzipSync(plain, { level: 1 }) : plain
    const answer = await archive.post(body, { type: 'protobuf', isGzip: values.gzip })
    if (answer.type === 'failed') throw answer.cause
    if (answer.status !== 200) throw new Error(answer.body.toString())
    stored[gid] = done + BATCH_SPANS
  }
}

function valueIn<T>(found: Found<T>): T {
  if (found.type === 'found') return found.value
  throw new Error(JSON.stringify(found))
}

/** How long each of these took, sorted, in ms. */
async function timed(count: number, ask: () => Promise<unknown>): Promise<readonly number[]> {
  const took: number[] = []
  for (let asked = 0; asked < count; asked++) {
    const at = performance.now()
    await ask()
    took.push(performance.now() - at)
  }
  return took.sort((one, other) => one - other)
}

function spreadText(took: readonly number[]): string {
  const at = (share: number): string =>
    (took[Math.min(took.length - 1, Math.floor(took.length * share))] ?? 0).toFixed(1)
  return `median ${at(0.5)} ms, p99 ${at(0.99)} ms, most ${at(1)} ms`
}

async function askInstance(): Promise<void> {
  const gid = Math.floor(Math.random() * GROUPS)
  const slot = 1 + Math.floor(Math.random() * (stored[gid] ?? 1))
  const { spans } = valueIn(await archive.client.instance(gid, slot))
  if (spans[0]?.events.length !== INSTANCE_EVENTS) throw new Error(`slot ${slot} is not whole`)
}

async function load(): Promise<void> {
  const cpu = cpuSeconds(archive.pid)
  const startedAt = performance.now()
  const sending = Promise.all(stored.map((_, gid) => send(gid, total / GROUPS)))
  let isOver = false
  const during: number[] = []
  const asking = (async () => {
    while (!isOver) {
      await new Promise(resolve => setTimeout(resolve, ASK_EVERY_MS))
      if (stored.every(slot => slot > 0)) during.push(...(await timed(1, askInstance)))
    }
  })()
  await sending
  const seconds = (performance.now() - startedAt) / 1000
  isOver = true
  const cpuUsed = cpuSeconds(archive.pid) - cpu
  await asking
  const sent = stored.reduce((sum, slots) => sum + slots, 0)
  const form = `${values.gzip ? 'gzip, ' : ''}sync ${values.sync}`
  const core = hasTaskset ? 'pinned to one core' : 'not pinned'
  console.log(`${sent} spans in ${seconds.toFixed(1)} s (${form}; ${core}):`)
  console.log(`  taken         ${Math.round(sent / seconds)} spans/s`)
  const perSpan = ((cpuUsed / sent) * 1e6).toFixed(1)
  console.log(
    `  CPU           ${perSpan} µs/span, ${Math.round(sent / cpuUsed)} spans per s of CPU`,
  )
  const { length } = new LeadersBatches(1, 0).encode(1, BATCH_SPANS, Date.now() * 1_000)
  console.log(`  sent          ${Math.round(length / BATCH_SPANS)} bytes/span`)
  const memory = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${archive.pid}/status`, 'utf8'))?.[1]
  console.log(`  memory        ${Math.round(Number(memory) / 1024)} MB`)
  console.log(`  asked while   instance: ${spreadText(during.sort((one, other) => one - other))}`)
}

async function ask(): Promise<void> {
  const { client } = archive
  const { spans, bytes, segments } = valueIn(await client.status())
  console.log(`${spans} spans in ${segments} segments, ${(bytes / spans).toFixed(0)} bytes each`)
  const report = async (name: string, work: () => Promise<unknown>, count = 20): Promise<void> => {
    const before = cpuSeconds(archive.pid)
    const took = await timed(count, work)
    const cpuMs = ((cpuSeconds(archive.pid) - before) / count) * 1000
    console.log(`  ${name.padEnd(13)} ${spreadText(took)}; CPU ${cpuMs.toFixed(1)} ms`)
  }
  await report('instance', askInstance, QUESTIONS)
  await report('100 slowest', async () =>
    valueIn(await client.instances({ from: '1h', order: 'slowest', limit: 100 })),
  )
  await report('100 newest', async () => valueIn(await client.instances({ gid: 1, limit: 100 })))
  await report('timeline', async () => valueIn(await client.timeline()))
  await report('handoffs', async () => valueIn(await client.handoffs({ shard: 17 })))
}

/** One group, then all: the memory should be the same. */
async function exportSpans(): Promise<void> {
  const printPeak = "process.on('exit',()=>console.error(process.resourceUsage().maxRSS))"
  const env = {
    NODE_OPTIONS: `--import=data:text/javascript,${printPeak}`,
    SHARDGLASS_ARCHIVE: archive.url,
    SHARDGLASS_TOKEN: READER,
  }
  for (const flags of [['--group', '1'], []]) {
    const words = ['trace', 'export', join(folder, 'export.db'), '--force', '--json', ...flags]
    const startedAt = performance.now()
    const { code, out, err } = await spawnShardctl(words, env)
    if (code !== 0) throw new Error(err)
    const { spans, bytes } = JSON.parse(out.toString())
    const rate = Math.round((spans * 1000) / (performance.now() - startedAt))
    const memory = `${Math.round(Number(err) / 1024)} MB of memory`
    console.log(
      `exported ${spans} spans: ${rate}/s, ${Math.round(bytes / spans)} bytes each, ${memory}`,
    )
  }
}

try {
  await archive.start()
  await load()
  await ask()
  await archive.end('SIGTERM')
  const at = performance.now()
  await archive.start()
  console.log(`started again in ${((performance.now() - at) / 1000).toFixed(1)} s; then`)
  await ask()
  if (values.export) await exportSpans()
} finally {
  await archive.close()
  rmSync(folder, { recursive: true, force: true })
}
