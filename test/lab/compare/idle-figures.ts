// What a deployment costs at rest, by kind of process. Needs Linux and ss.

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { costOf } from '../../support/cluster/process-cost.ts'
import { pause } from '../chaos/command.ts'
import type { Deployed } from './deployed.ts'
import { spreadOf } from './pairs.ts'
import { memoryOf } from './program.ts'

export const IDLE_HEADS: readonly string[] = [
  ...['kind', 'processes', 'connections', 'socket writes/s', 'wake-ups/s'],
  ...['% of a core', 'MB'],
]

const KINDS = /start-(host|shardkv|shardmaster|archive)|\/(dashboard)\/start/

/** One row per kind, and a total. */
export async function idleRows(system: Deployed, seconds: number): Promise<string[][]> {
  const { pids, machines } = system
  const counters = (pid: number): number[] => [wakeUpsOf(pid), costOf(pid).ticks]
  const [before, startedAt] = [pids.map(counters), performance.now()]
  const elapsed = (): number => (performance.now() - startedAt) / 1000
  const dialers: (readonly number[])[] = []
  const [first, last] = [segmentsSent(), new Map()]
  while (elapsed() < seconds) {
    dialers.push(dialersBetween(machines))
    await pause(1_000)
    for (const [socket, count] of segmentsSent()) last.set(socket, count)
  }
  const rates = pids.map((pid, at) =>
    counters(pid).map((now, one) => (now - before[at][one]) / elapsed()),
  )
  const writes = pids.map(pid => {
    const own = [...last].filter(([socket]) => socket.startsWith(`${pid} `))
    return (
      own.reduce((sum, [socket, count]) => sum + count - (first.get(socket) ?? 0), 0) / elapsed()
    )
  })
  if (system.pids.join() !== pids.join())
    throw new Error('a process restarted while it was measured')
  const processes = pids.map((pid, at) => {
    const { median } = spreadOf(dialers.map(all => all.filter(one => one === pid).length))
    const figures = [1, median, writes[at], ...rates[at], memoryOf(pid).anonymous / 1e6]
    return { kind: KINDS.exec(costOf(pid).command)?.findLast(Boolean) ?? 'agent', figures }
  })
  return [...new Set(processes.map(({ kind }) => kind).sort()), 'all'].map(kind => {
    const own = processes.filter(one => kind === 'all' || one.kind === kind)
    const sums = own[0].figures.map((_, at) => own.reduce((sum, one) => sum + one.figures[at], 0))
    return [kind, ...sums.map(sum => `${Number(sum.toFixed(sum < 100 ? 1 : 0))}`)]
  })
}

/** How often the process's threads have gone to sleep. */
function wakeUpsOf(pid: number): number {
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => {
    const status = readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8')
    return sum + Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)[1])
  }, 0)
}

/** For each open TCP connection between two machines, the pid that dialled it. */
function dialersBetween(machines: readonly (readonly number[])[]): readonly number[] {
  const states = ['state', 'listening', 'state', 'established']
  const text = execFileSync('ss', ['-Htnp', ...states], { encoding: 'utf8', maxBuffer: 2 ** 26 })
  const sockets = text.split('\n').flatMap(line => {
    const [state, , , local, peer] = line.split(/\s+/)
    const pid = Number(/pid=(\d+)/.exec(line)?.[1])
    const machine = machines.findIndex(pids => pids.includes(pid))
    return machine < 0 ? [] : { state, local, peer, pid, machine }
  })
  const listeners = sockets.filter(({ state }) => state === 'LISTEN')
  return sockets
    .filter(one => listeners.some(to => to.local === one.peer && to.machine !== one.machine))
    .map(({ pid }) => pid)
}

/**
 * `PID LOCAL PEER` → the TCP segments with data that the socket has sent. On loopback, a write of up
 * to 64 KiB is one. Under strace, processes would slow down, suspect their links and ping more.
 */
function segmentsSent(): ReadonlyMap<string, number> {
  const text = execFileSync('ss', ['-HOtnpi', 'state', 'established'], {
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  })
  const sockets = text.matchAll(/^\d+ +\d+ +(\S+) +(\S+) .*pid=(\d+).* data_segs_out:(\d+)/gm)
  return new Map(
    [...sockets].map(([, local, peer, pid, count]) => [`${pid} ${local} ${peer}`, Number(count)]),
  )
}
