// Divides a machine's memory limit among the heaps of its processes. By itself each would allow its
// heap half of the limit, and the kernel would kill one before any had collected its garbage.

import { getHeapStatistics } from 'node:v8'

/** The share of all hosts' heaps together. Their buffers and threads take as much again. */
const HOSTS_SHARE = 3 / 8
/** The share of the shardmaster's heap, and of each service's. */
const OTHER_SHARE = 1 / 8
/** A smaller heap would end a busy process that the machine still has room for. */
const HOST_MIB_MIN = 256
const OTHER_MIB_MIN = 192

export type Memory = { readonly limitMib: number; readonly defaultHeapMib?: number }

/** The Node option for each kind of process; '' where Node's default is small enough. */
export function heapOptions(
  hosts: number,
  { limitMib, defaultHeapMib = getHeapStatistics().heap_size_limit / 2 ** 20 }: Memory,
): { readonly host: string; readonly other: string } {
  if (!Number.isFinite(limitMib)) return { host: '', other: '' }
  const option = (mib: number): string =>
    mib < defaultHeapMib ? `--max-old-space-size=${Math.floor(mib)}` : ''
  return {
    host: option(Math.max(HOST_MIB_MIN, (limitMib * HOSTS_SHARE) / hosts)),
    other: option(Math.max(OTHER_MIB_MIN, limitMib * OTHER_SHARE)),
  }
}
