// How many host processes share a machine's shardkv replicas.

import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { Refusal } from '../../server/process/lifecycle.ts'

export const HOSTS_VARIABLE = 'SHARDGLASS_HOSTS'

/**
 * Infinity stands for one host per replica. By default half of the cores are left to the stores'
 * threads, the kernel and the machine's other processes. Throws a Refusal for a wrong setting.
 */
export function hostCount(setting: string | undefined, cores: number = usableCores()): number {
  const text = setting?.trim().toLowerCase() ?? ''
  if (text === '') return Math.max(1, Math.floor(cores / 2))
  if (text === 'each') return Number.POSITIVE_INFINITY
  if (/^[1-9]\d{0,2}$/.test(text)) return Number(text)
  throw new Refusal(
    `${HOSTS_VARIABLE} must be a number of processes from 1 to 999, or "each" for one per replica, not ${JSON.stringify(setting)}`,
  )
}

/** Node 20 counts a container's cores without regard to its CPU quota. */
export function usableCores(root = '/', cores: number = availableParallelism()): number {
  const read = (...path: readonly string[]): string => {
    try {
      return readFileSync(join(root, ...path), 'utf8')
    } catch {
      return '' // no such cgroup or limit
    }
  }
  const names = /^0::(.*)$/m.exec(read('proc/self/cgroup'))?.[1]?.split('/') ?? ['']
  const limits = [
    ...names.map((_, at) => read('sys/fs/cgroup', ...names.slice(0, at + 1), 'cpu.max').split(' ')),
    ['quota', 'period'].map(name => read(`sys/fs/cgroup/cpu/cpu.cfs_${name}_us`)),
  ]
  const quotas = limits.map(([quota, period]) => Number(quota) / Number(period))
  return Math.min(cores, ...quotas.filter(quota => quota > 0))
}
