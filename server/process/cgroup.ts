// The cores and the memory that a machine may use, by the tightest limit of its cgroups, v1 or v2.
// Node does not tell which cgroup sets a limit, and system-usage.ts reads that one's counters.

import { readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { join } from 'node:path'
import { bytesIn, MIB } from '../base/size.ts'
import { Refusal } from './lifecycle.ts'

/** A limit and the cgroup that sets it. */
export type Limit = { readonly folder: string; readonly value: number }

const SIZE_UNITS = { bare: 1, kilo: 1024 } as const
/** A smaller setting is a forgotten unit. */
const MEMORY_BYTES_MIN = 512 * MIB

export function usableCores(root = '/', cores: number = availableParallelism()): number {
  return Math.min(cores, cpuQuota(root)?.value ?? cores)
}

/** In MiB; Infinity without a limit. Throws a Refusal for a wrong setting. */
export function memoryLimit(root = '/', setting = process.env.SHARDGLASS_MEMORY ?? ''): number {
  const given = setting.trim() === '' ? Number.POSITIVE_INFINITY : bytesIn(setting, SIZE_UNITS)
  if (given !== null && given >= MEMORY_BYTES_MIN)
    return Math.min(given, memoryQuota(root)?.value ?? given) / MIB
  const rule = 'SHARDGLASS_MEMORY must be a size of 512MiB or more, such as 2GiB'
  throw new Refusal(`${rule}, not ${JSON.stringify(setting)}`)
}

/** What all processes of the machine may use together, in bytes. */
export function machineMemory(): number {
  return Math.min(totalmem(), MIB * memoryLimit())
}

/** In cores. */
export function cpuQuota(root: string): Limit | null {
  return tightest(foldersOf(root, 'cpu'), folder =>
    [
      read(folder, 'cpu.max').split(' '),
      ['quota', 'period'].map(name => read(folder, `cpu.cfs_${name}_us`)),
    ].map(([quota, period]) => Number(quota) / Number(period)),
  )
}

/** In bytes. Without a limit, v1 has a number near 2^63. */
export function memoryQuota(root: string): Limit | null {
  return tightest(foldersOf(root, 'memory'), folder =>
    ['memory.max', 'memory.limit_in_bytes']
      .map(name => Number(read(folder, name)))
      .filter(Number.isSafeInteger),
  )
}

function tightest(
  folders: readonly string[],
  valuesIn: (folder: string) => number[],
): Limit | null {
  const limits = folders.flatMap(folder => valuesIn(folder).map(value => ({ folder, value })))
  return (
    limits.filter(({ value }) => value > 0).sort((one, other) => one.value - other.value)[0] ?? null
  )
}

/** This process's cgroup and all that enclose it. In a container only the outermost may exist. */
function foldersOf(root: string, controller: string): readonly string[] {
  const lines = read(root, 'proc/self/cgroup')
    .split('\n')
    .map(line => line.split(':'))
  // The hierarchy of v2 names no controller.
  return ['', controller].flatMap(hierarchy => {
    const line = lines.find(([, controllers]) => controllers?.split(',').includes(hierarchy))
    const names = (line ?? []).slice(2).join(':').split('/')
    return names.map((_, at) => join(root, 'sys/fs/cgroup', hierarchy, ...names.slice(0, at + 1)))
  })
}

/** A file of the kernel; '' if it is absent. */
export function read(folder: string, name: string): string {
  try {
    return readFileSync(join(folder, name), 'utf8')
  } catch {
    return '' // no such cgroup or limit
  }
}
