// How many host processes share a machine's shardkv replicas.

import { usableCores } from '../../../server/process/cgroup.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'

export const HOSTS_VARIABLE = 'SHARDGLASS_HOSTS'
/** A container with a memory limit and no CPU quota sees all cores of its node. */
const MIB_PER_HOST = 1_024

/**
 * By default half of the cores are left to the stores' threads, the kernel and the machine's other
 * processes. Throws a Refusal for a wrong setting.
 */
export function hostCount(
  setting: string | undefined,
  cores: number = usableCores(),
  limitMib: number = Number.POSITIVE_INFINITY,
): number {
  const text = setting?.trim() ?? ''
  if (text === '') return Math.max(1, Math.floor(Math.min(cores / 2, limitMib / MIB_PER_HOST)))
  if (/^[1-9]\d{0,2}$/.test(text)) return Number(text)
  throw new Refusal(
    `${HOSTS_VARIABLE} must be a number of processes from 1 to 999, not ${JSON.stringify(setting)}`,
  )
}
