// The `calls` rows: every kind of etcd call, on a keyspace and on etcd. The Go program in calls/ makes
// the calls and reads the CPU clocks. This file subtracts the CPU of an idle system, and judges.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { connect } from 'node:tls'
import { STORE_FLUSH_MS } from '../../../server/base/limits.ts'
import { costOf } from '../../support/cluster/process-cost.ts'
import type { Bench } from './bench.ts'
import { Deployed } from './deployed.ts'
import { goCalls } from './go-load.ts'
import type { SystemName } from './rows.ts'
import type { System } from './system.ts'
import { type Line, ratioLine, short, textTable } from './table.ts'

const CPU_RATIO_MAX = 3
/** A run varies by a third. So a ratio that is this close to the bound, on either side, is a median. */
const CLOSE_FACTOR = 4 / 3
const CLOSE_RUNS = 3
const RESUME_SECONDS_MAX = 3
/** The default of etcd's --backend-batch-interval. */
const ETCD_FLUSH_MS = 100
/** Our processes, by their command lines. The first that matches counts. */
const PARTS = { front: /start-front/, hosts: /start-host/, archives: /start-archive/, rest: /./ }

export type CallsOptions = {
  /** Names of rows and of kinds, or their beginnings. All for none. */
  readonly rows: readonly string[]
  readonly kinds: readonly string[]
  readonly seed: number
  readonly work: number
  /** Whether flushes go unawaited, and fall into any row or none. */
  readonly isRough: boolean
  readonly theirs: SystemName
}

/** `usage` of calls/measure.go. */
export type Usage = {
  readonly cpuSeconds: readonly number[] | null
  readonly windowSeconds: number
  readonly seconds: number
  readonly operations: number
  readonly trouble?: string
}

export type Measured = {
  readonly row: string
  readonly work: string
  readonly callers: number
  readonly isAim: boolean
  readonly isResume: boolean
  /** Ours, and theirs. */
  readonly sides: readonly Usage[]
}

export function listCalls(options: CallsOptions): readonly Pick<Line, 'row' | 'work'>[] {
  const printed = execFileSync(goCalls(), [...flagsOf(options), '-list'], { encoding: 'utf8' })
  return printed.split('\n').flatMap(line => (line === '' ? [] : JSON.parse(line)))
}

/** Prints each row when it is measured, and returns them all, the worst ratio first. */
export async function measureCalls(bench: Bench, options: CallsOptions): Promise<readonly Line[]> {
  const names = ['keyspace', options.theirs] as const
  await bench.have([])
  await bench.have(names)
  const systems = names.map(name => bench.system(name))
  for (const system of systems) {
    await system.leaderUrl()
    // It would defragment the stores after one row's unmeasured clean-up, during some later row.
    if (system instanceof Deployed) await system.cluster.shardctl('balancer', 'off')
  }
  const curve = await curveOf(systems[0])
  console.log(`key exchange: ${curve}`)
  const sides = systems.map(({ nodeUrls, caFile, certDir, pids }, at) => {
    const flushMs = names[at] === 'etcd-tls' ? ETCD_FLUSH_MS : STORE_FLUSH_MS
    return { urls: nodeUrls, caFile, certDir, pids, curve, flushMs: options.isRough ? 0 : flushMs }
  })
  const parts = sides[0].pids.map(pid => {
    const { command } = costOf(pid)
    return Object.keys(PARTS).find(part => PARTS[part].test(command))
  })
  const rows: Measured[] = []
  let idle: readonly Usage[] = []
  const measure = async (flags: readonly string[]): Promise<void> => {
    for await (const line of run([...flags, '-sides', JSON.stringify(sides)])) {
      if (line.idle === undefined) {
        rows.push(line)
        console.log(textTable(callLines(line, idle, parts)).replace(/.*\n/, ''))
        continue
      }
      idle = line.idle.map((now, at) => lowerOf(now, idle[at] ?? now))
      const percents = idle.map(one => short(100 * shareOf(one)))
      console.log(`idle: ours ${percents.join(' % of a core, theirs ')} %`)
    }
  }
  await measure(flagsOf(options))
  const close = rows.filter(row => isClose(callLines(row, idle, parts))).map(({ row }) => row)
  for (let runs = 1; runs < CLOSE_RUNS && close.length > 0 && !options.isRough; runs++)
    await measure([...flagsOf(options), `-rows=^(${close.join('|')})$`])
  if (systems.some(({ pids }, at) => pids.join() !== sides[at].pids.join()))
    throw new Error('a process started while the CPU was measured')
  return [...Map.groupBy(rows, ({ row }) => row).values()]
    .flatMap(runs => medianRun(runs.map(one => callLines(one, idle, parts))))
    .sort((one, other) => rankOf(other) - rankOf(one))
}

function rankOf({ ratio, isMet }: Line): number {
  return ratio?.median ?? (isMet ? 0 : Number.MAX_VALUE)
}

export function isClose([{ ratio }]: readonly Line[]): boolean {
  if (ratio === null) return false
  return Math.max(ratio.median / CPU_RATIO_MAX, CPU_RATIO_MAX / ratio.median) <= CLOSE_FACTOR
}

/** The lines of the run with the median ratio, or of one that has failed. */
export function medianRun(runs: readonly (readonly Line[])[]): readonly Line[] {
  const failed = runs.find(([{ ratio }]) => ratio === null)
  if (failed !== undefined || runs.length === 1) return failed ?? runs[0]
  const [cpu, ...others] = runs.toSorted(([a], [b]) => rankOf(a) - rankOf(b))[runs.length >> 1]
  const ratios = runs.map(([line]) => short(rankOf(line))).join(', ')
  return [{ ...cpu, note: `${cpu.note}; median of ${ratios}` }, ...others]
}

/** `parts`: the key of PARTS for each of our processes. */
export function callLines(
  { row, work, callers, isAim, isResume, sides }: Measured,
  idle: readonly Usage[],
  parts: readonly string[],
): readonly Line[] {
  const common = { row, work, clients: callers }
  if (sides.some(({ trouble }) => trouble)) {
    const [ours, theirs] = sides.map(({ trouble }) => (trouble ? 'FAILED' : ''))
    const note = sides.flatMap(({ trouble }) => trouble ?? []).join('; ')
    return [{ ...common, ours, theirs, ratio: null, wanted: 'no failure', isMet: false, note }]
  }
  const [ourMicros, theirMicros] = sides.map((side, at) => microsPerOperation(side, idle[at]))
  // A part that used less than it does idle must not pay for another.
  const byPart = Object.keys(PARTS).map(part =>
    Math.max(0, sum(ourMicros.filter((_, at) => parts[at] === part))),
  )
  const micros = [sum(byPart), Math.max(0, sum(theirMicros))]
  const notes = Object.keys(PARTS).map((part, at) => `${part} ${timeText(byPart[at])}`)
  const [ours, theirs] = sides.map((side, at) => `${timeText(micros[at])}, ${paceText(side)}`)
  const line = ratioLine(micros[0] / micros[1], { most: CPU_RATIO_MAX }, isAim)
  const cpu = { ...common, ours, theirs, ...line, note: notes.join(', ') }
  if (!isResume) return [cpu]
  const [ourSeconds, theirSeconds] = sides.map(side => side.seconds / side.operations)
  const times = { ours: timeText(1e6 * ourSeconds), theirs: timeText(1e6 * theirSeconds) }
  const bound = { wanted: `≤ ${RESUME_SECONDS_MAX} s`, isMet: ourSeconds <= RESUME_SECONDS_MAX }
  return [cpu, { ...common, work: 'until all are served', ...times, ratio: null, ...bound }]
}

/**
 * The key exchange that a front chooses among those of Go's client. It follows the machine's OpenSSL
 * policy, which etcd ignores. P-384 costs several times as much as X25519, so both systems get this one.
 */
export async function curveOf({ nodeUrls, caFile }: System): Promise<string> {
  const { hostname: host, port } = new URL(nodeUrls[0])
  const offer = { ca: readFileSync(caFile), ecdhCurve: 'X25519:P-256:P-384:P-521' }
  const socket = connect({ host, port: Number(port), ...offer })
  await once(socket, 'secureConnect')
  const { name } = socket.getEphemeralKeyInfo()
  socket.destroy()
  return name
}

function flagsOf({ rows, kinds, seed, work }: CallsOptions): readonly string[] {
  const pattern = (names: readonly string[]): string =>
    names.length === 0 ? '' : `^(${names.join('|')})(-|$)`
  return [`-rows=${pattern(rows)}`, `-kinds=${pattern(kinds)}`, `-seed=${seed}`, `-work=${work}`]
}

async function* run(flags: readonly string[]) {
  const child = spawn(goCalls(), flags, { stdio: ['ignore', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  for await (const line of createInterface(child.stdout)) yield JSON.parse(line)
  const [code] = await closed
  if (code !== 0) throw new Error(`the program of the calls ended with ${code}`)
}

/** Of each process, above what it would have used idle in the same time. */
function microsPerOperation(used: Usage, idle: Usage): readonly number[] {
  return used.cpuSeconds.map((seconds, at) => {
    const idleSeconds = (idle.cpuSeconds[at] / idle.windowSeconds) * used.windowSeconds
    return (1e6 * (seconds - idleSeconds)) / used.operations
  })
}

/** Left-over work can only raise the idle CPU, so each process's lower measurement counts. */
function lowerOf(one: Usage, other: Usage): Usage {
  const scale = one.windowSeconds / other.windowSeconds
  const cpuSeconds = one.cpuSeconds.map((own, at) => Math.min(own, scale * other.cpuSeconds[at]))
  return { ...one, cpuSeconds }
}

function shareOf({ cpuSeconds, windowSeconds }: Usage): number {
  return sum(cpuSeconds) / windowSeconds
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function paceText({ operations, seconds }: Usage): string {
  const rate = operations / seconds
  return rate < 20 ? `in ${timeText(1e6 / rate)}` : `${short(rate)}/s`
}

function timeText(micros: number): string {
  if (Math.abs(micros) < 1e3) return `${Math.round(micros)} µs`
  return micros < 1e6 ? `${short(micros / 1e3)} ms` : `${short(micros / 1e6)} s`
}
