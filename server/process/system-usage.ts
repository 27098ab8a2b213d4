// The CPU and memory in use where this process runs, by all programs. Under a cgroup's limit the
// figures are that cgroup's, since a container can be starved on an idle host.

import { cpus, freemem, totalmem } from 'node:os'
import { cpuQuota, memoryQuota, read } from './cgroup.ts'

export type Usage = { readonly used: number; readonly capacity: number }

/** The unit of /proc/stat, USER_HZ. */
const TICKS_PER_SECOND = 100

/** Two counters, in seconds of one core. Only their growth has a meaning. */
export function cpuUsage(root = '/', uptimeSeconds: number = process.uptime()): Usage {
  const quota = cpuQuota(root)
  if (quota === null) return hostCpuUsage(root)
  const used =
    field(read(quota.folder, 'cpu.stat'), 'usage_usec') / 1e6 ||
    Number(read(quota.folder, 'cpuacct.usage')) / 1e9
  return used > 0 ? { used, capacity: quota.value * uptimeSeconds } : hostCpuUsage(root)
}

/** In bytes. Cached files do not count: the stores are mapped files, and would fill any memory. */
export function memoryUsage(root = '/'): Usage {
  const [quota, capacity] = [memoryQuota(root), totalmem()]
  if (quota === null || quota.value > capacity) return { used: capacity - freemem(), capacity }
  const { folder, value } = quota
  const charged = Number(read(folder, 'memory.current') || read(folder, 'memory.usage_in_bytes'))
  const stat = read(folder, 'memory.stat')
  const cached = (name: string): number => field(stat, `total_${name}`) || field(stat, name)
  const used = Math.max(0, charged - cached('active_file') - cached('inactive_file'))
  return { used, capacity: value }
}

function hostCpuUsage(root: string): Usage {
  // On Linux, `cpus()` also reads the frequency of each core, which would hold up the replicas.
  const ticks = /^cpu +(.+)/.exec(read(root, 'proc/stat'))?.[1]?.split(' ').map(Number)
  if (ticks === undefined) {
    const times = cpus().map(core => core.times)
    const used = sum(times.map(({ user, nice, sys, irq }) => user + nice + sys + irq)) / 1000
    return { used, capacity: used + sum(times.map(({ idle }) => idle)) / 1000 }
  }
  // The columns are user, nice, system, idle, iowait, irq, softirq and steal.
  const [all, idle] = [sum(ticks.slice(0, 8)), sum(ticks.slice(3, 5))]
  return { used: (all - idle) / TICKS_PER_SECOND, capacity: all / TICKS_PER_SECOND }
}

function field(text: string, name: string): number {
  return Number(new RegExp(`^${name} (\\d+)`, 'm').exec(text)?.[1] ?? 0)
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}
