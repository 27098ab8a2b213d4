// One measurement: a load on one system, and what it cost. HTTP by wrk where it is installed, since it
// costs least; all else, and open loops, by the project's own generator in processes of its own.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { resolve } from 'node:path'
import { pipeline } from 'node:stream'
import { hasProgram } from '../chaos/command.ts'
import { labProgram, SHARDCTL } from '../launcher.ts'
import { flagsOf } from '../load/generator.ts'
import { importLines } from '../load/import-lines.ts'
import type { LoadPlan, LoadTargetName } from '../load/plan.ts'
import type { LoadResult } from '../load/result.ts'
import { sampleValue } from '../load/target.ts'
import { goLoad } from './go-load.ts'
import { cpuMicros } from './program.ts'
import type { System } from './system.ts'

export type Drive = {
  readonly target: LoadTargetName
  /** `swap` repeats a conditional transaction until it commits. Needs `isGo`. */
  readonly op: LoadPlan['op'] | 'swap'
  readonly clients: number
  readonly batch?: number
  /** Operations a second; absent: as fast as answers come. */
  readonly rate?: number
  readonly processes?: number
  readonly keys?: number
  readonly valueBytes?: number
  readonly distribution?: LoadPlan['distribution']
  readonly count?: number
  /** The clients are spread evenly over so many nodes; absent: all ask the leader. Needs wrk. */
  readonly nodes?: number
  /** A mix whose puts have TTLs, conditions and idempotency keys. Needs wrk. */
  readonly hasOptions?: boolean
  /** By the project's own generator even where wrk could. */
  readonly isOwn?: boolean
  /** By `shardctl import`, of keys that are new each time. */
  readonly isImport?: boolean
  /** By load.go: net/http for Shardglass, and etcd's own client for etcd. */
  readonly isGo?: boolean
  /** So many watch all keys, and an operation is one event. Needs `isGo`. */
  readonly watchers?: number
  /** Seconds for which the project's own generator runs before it counts. */
  readonly warmup?: number
}

/** Latencies in ms, of requests; processor time in µs for each operation. */
export type Figures = {
  readonly perSecond: number
  readonly failed: number
  readonly p50: number
  readonly p99: number
  readonly systemMicros: number
  readonly clientMicros: number
  /** The system's processor time, in percent of one core. Only where quiet.ts measures. */
  readonly corePercent?: number
}

export type Generator = 'wrk' | 'load'

/** How many a load is on that does not say. */
export const KEYS = 1_000
const VALUE_BYTES = 256
/** A generator of ours is compiled while it runs, as all of Node is. */
const WARM_UP_SECONDS = 1

/** What drives HTTP here. */
export function httpGenerator(wanted: Generator | null): Generator {
  return wanted ?? (hasProgram('wrk') ? 'wrk' : 'load')
}

export function needsWrk({ nodes, hasOptions, isGo }: Drive): boolean {
  return !isGo && (nodes !== undefined || hasOptions === true)
}

/** Runs the load for so long and says what it came to. Throws where it got no answers at all. */
export async function drive(
  system: System,
  load: Drive,
  options: { readonly seconds: number; readonly generator: Generator },
): Promise<Figures> {
  const isClient = load.target === 'clerk' || load.target === 'etcd-grpc'
  const leader = await system.leaderUrl()
  // The Clerk finds the leader by itself; a gRPC client is given it.
  const url = load.target === 'clerk' ? system.clientUrls.join(',') : leader
  const isPlain = load.batch === undefined && load.rate === undefined && load.count === undefined
  const isHttp = !isClient && load.target !== 'redis' && load.op !== 'puthash'
  const byWrk = options.generator === 'wrk' && isHttp && isPlain && load.isOwn !== true
  const before = cpuMicros(system.pids)
  const generate = load.isGo ? go : load.isImport ? imported : byWrk ? wrk : own
  const run = await generate(system, load, url, options)
  if (run.operations === 0) throw new Error(`no answers from ${url}: ${run.trouble ?? ''}`)
  const systemMicros = (cpuMicros(system.pids) - before) / (run.operations + run.early)
  const { operations: _, early: __, trouble: ___, ...figures } = run
  return { ...figures, systemMicros }
}

type Run = Omit<Figures, 'systemMicros'> & {
  readonly operations: number
  /** Before those that count. */
  readonly early: number
  readonly trouble: string | null
}

async function own(
  system: System,
  load: Drive,
  url: string,
  { seconds }: { readonly seconds: number },
): Promise<Run> {
  const {
    target,
    op,
    clients,
    batch,
    rate,
    processes,
    distribution,
    count,
    warmup = WARM_UP_SECONDS,
  } = load
  const plan: Partial<LoadPlan> = {
    ...{ target, url, op, clients, seconds, warmup: count === undefined ? warmup : 0 },
    keys: load.keys ?? KEYS,
    value: load.valueBytes ?? VALUE_BYTES,
    ...(batch !== undefined && { batch }),
    ...(rate !== undefined && { rate: Math.round(rate) }),
    ...(count !== undefined && { count }),
    ...(distribution !== undefined && { distribution }),
    ...(system.token !== null && { token: system.token }),
  }
  const spreading = ['--processes', String(processes ?? 1)]
  const args = [...labProgram('load/run-load.ts'), ...flagsOf(plan), ...spreading]
  const { printed } = await output(process.execPath, args, {
    env: { NODE_EXTRA_CA_CERTS: system.caFile },
  })
  const result: LoadResult = JSON.parse(printed.trim().split('\n').at(-1) ?? '')
  const { operations, early, perSecond, failed, trouble, latencyMs, generatorMicros } = result
  const { p50, p99 } = latencyMs
  return { operations, early, perSecond, failed, trouble, p50, p99, clientMicros: generatorMicros }
}

async function wrk(
  system: System,
  load: Drive,
  url: string,
  { seconds }: { readonly seconds: number },
): Promise<Run> {
  const script = resolve(import.meta.dirname, 'load.lua')
  const urls = load.nodes === undefined ? [url] : system.nodeUrls.slice(0, load.nodes)
  const duration = `-d${Math.max(1, Math.round(seconds))}s`
  const terms = [`-t${urls.length}`, `-c${load.clients}`, duration]
  const mix = load.hasOptions === true ? 'app' : load.op
  const sizes = [load.keys ?? KEYS, load.valueBytes ?? VALUE_BYTES].map(String)
  const token = system.token === null ? [] : [system.token]
  const own = [load.target, mix, ...sizes, randomBytes(4).toString('hex'), ...token]
  const args = [...terms, '-s', script, url, '--', ...own]
  const env = { NODES: urls.map(each => new URL(each).host).join() }
  const { printed, micros: usedMicros } = await output('wrk', args, { env })
  const line = /JSON (\{.*\})/.exec(printed)?.[1]
  if (line === undefined) throw new Error(`wrk said: ${printed.slice(-500)}`)
  const { operations, micros, failed, p50, p99 } = JSON.parse(line)
  const clientMicros = usedMicros / Math.max(1, operations)
  const trouble = failed > 0 ? `${failed} failed` : null
  return {
    operations,
    early: 0,
    perSecond: (operations / micros) * 1e6,
    failed,
    trouble,
    p50,
    p99,
    clientMicros,
  }
}

async function go(
  system: System,
  load: Drive,
  url: string,
  { seconds }: { readonly seconds: number },
): Promise<Run> {
  const { target, op, clients, nodes, keys = KEYS, valueBytes = VALUE_BYTES } = load
  const { rate = 0, count = 0, watchers = 0 } = load
  const urls = nodes === undefined ? url : system.nodeUrls.slice(0, nodes).join()
  const flags = {
    target,
    urls,
    op,
    clients,
    seconds,
    keys,
    rate,
    count,
    watchers,
    value: sampleValue(valueBytes),
  }
  const args = Object.entries(flags).map(([name, value]) => `-${name}=${value}`)
  const env = {
    SSL_CERT_FILE: system.caFile,
    SHARDGLASS_TOKEN: system.token ?? '',
    CERT_DIR: system.certDir,
  }
  const { printed, micros } = await output(goLoad(), args, { env })
  const run = JSON.parse(printed)
  if (run.failed > 0) console.error(`${run.failed} requests to ${target} failed: ${run.trouble}`)
  return { ...run, clientMicros: micros / (run.operations + run.early) }
}

/** From the start of shardctl to its end. It tells no latencies. */
async function imported(
  system: System,
  { count }: Drive,
  url: string,
  { seconds }: { readonly seconds: number },
): Promise<Run> {
  const startedAt = performance.now()
  const prefix = `${randomBytes(3).toString('hex')}/`
  const lines =
    count === undefined
      ? importLines(prefix, Number.POSITIVE_INFINITY, startedAt + seconds * 1000)
      : importLines(prefix, count)
  const env = { SHARDGLASS_SHARDMASTERS: url, SHARDGLASS_TOKEN: system.token ?? '' }
  const args = [SHARDCTL, 'import', '-', '--json']
  const { printed, micros } = await output(process.execPath, args, { env, lines })
  const { imported: operations = 0 } = JSON.parse(printed)
  const perSecond = operations / ((performance.now() - startedAt) / 1000)
  const none = { early: 0, failed: 0, p50: 0, p99: 0 }
  return { ...none, operations, perSecond, trouble: printed, clientMicros: micros / operations }
}

type Input = { readonly env?: Readonly<Record<string, string>>; readonly lines?: Iterable<string> }

type Output = {
  readonly printed: string
  /** Processor time that it had used when it was last looked at, µs. */
  readonly micros: number
}

const LOOK_MS = 100

function output(program: string, args: readonly string[], input: Input = {}): Promise<Output> {
  const child = spawn(program, args, { env: { ...process.env, ...input.env } })
  pipeline(input.lines ?? [], child.stdin, () => undefined) // one that ends early says why
  let printed = ''
  let complaint = ''
  let micros = 0
  child.stdout.on('data', (chunk: Buffer) => {
    printed += chunk.toString()
  })
  child.stderr.on('data', (chunk: Buffer) => {
    complaint += chunk.toString()
  })
  const look = setInterval(() => {
    const hasEnded = child.exitCode !== null || child.signalCode !== null
    if (child.pid !== undefined && !hasEnded) micros = cpuMicros([child.pid])
  }, LOOK_MS)
  return new Promise((resolve, reject) => {
    child.on('error', reject)
    child.on('close', () => {
      clearInterval(look)
      if (printed === '') reject(new Error(`${program}: ${complaint.slice(-500)}`))
      else resolve({ printed, micros })
    })
  })
}
