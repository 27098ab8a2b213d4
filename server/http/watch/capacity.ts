// How many watches and waiting requests a node serves. Each holds a file descriptor for as long as
// its client likes, and a node without a free one can neither open a WAL segment nor accept a peer.

import { readFileSync } from 'node:fs'
import { WATCHERS_MAX } from '../gate/bounds.ts'
import type { Traffic } from '../traffic.ts'

/** File descriptors that are kept for storage, peers, monitoring and short requests. */
const RESERVED_FILES = 256

/** `limits`: the text of /proc/self/limits. Node has raised the soft limit to the hard one. */
export function watchCapacityOf(limits: string): number {
  const files = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY)
  return Math.min(WATCHERS_MAX, Math.max(files - RESERVED_FILES, Math.ceil(files / 2)))
}

export const WATCH_CAPACITY = watchCapacityOf(ownLimits())

/** The share of the capacity that is in use. At 1, further watches and waits are refused. */
export function watchUsage({ watches, waits }: Pick<Traffic, 'watches' | 'waits'>): number {
  return (watches.size + waits.size) / WATCH_CAPACITY
}

function ownLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'utf8')
  } catch {
    return '' // not Linux
  }
}
