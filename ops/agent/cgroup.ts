// The cores and the memory that a machine may use, by the tightest limit of its cgroups, v1 or v2.
// Node 20 ignores a CPU quota, and the memory limit of an enclosing cgroup.

import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'

export function usableCores(root = '/', cores: number = availableParallelism()): number {
  const quotas = foldersOf(root, 'cpu')
    .flatMap(folder => [
      read(folder, 'cpu.max').split(' '),
      ['quota', 'period'].map(name => read(folder, `cpu.cfs_${name}_us`)),
    ])
    .map(([quota, period]) => Number(quota) / Number(period))
  return Math.min(cores, ...quotas.filter(quota => quota > 0))
}

/** In MiB; Infinity without a limit, for which v1 has a number near 2^63. */
export function memoryLimit(root = '/'): number {
  const limits = foldersOf(root, 'memory').flatMap(folder =>
    ['memory.max', 'memory.limit_in_bytes'].map(name => Number(read(folder, name))),
  )
  return Math.min(...limits.filter(bytes => bytes > 0 && Number.isSafeInteger(bytes))) / 2 ** 20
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

function read(folder: string, name: string): string {
  try {
    return readFileSync(join(folder, name), 'utf8')
  } catch {
    return '' // no such cgroup or limit
  }
}
