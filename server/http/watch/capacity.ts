// How many watches and waiting requests a node serves. Each holds a file descriptor for as long as
// its client likes, and a node without a free one can neither open a WAL segment nor accept a peer.

import { readFileSync } from 'node:fs'
import { WATCHERS_MAX } from '../gate/bounds.ts'
import type { Traffic } from '../traffic.ts'

type Watching = Pick<Traffic, 'watches' | 'waits' | 'inProcess'>

/** The reserve for the tokens that have few watches, as a part of the capacity. */
const RESERVE_PART = 0.2
/** File descriptors that are kept for storage, peers, monitoring and short requests. */
const RESERVED_FILES = 256
/** The same for each further replica of the process. */
const FILES_PER_NEIGHBOUR = 16

/** `limits`: the text of /proc/self/limits. Node has raised the soft limit to the hard one. */
export function watchCapacityOf(limits: string, countMax: number = WATCHERS_MAX): number {
  const files = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY)
  return Math.min(countMax, Math.max(files - RESERVED_FILES, Math.ceil(files / 2)))
}

/** The capacity of all replicas of this process together. */
const PROCESS_CAPACITY = watchCapacityOf(ownLimits(), Number.POSITIVE_INFINITY)
export const WATCH_CAPACITY = Math.min(WATCHERS_MAX, PROCESS_CAPACITY)

/** The share of the capacity that is in use. From 1 on, only the reserve is left. */
export function watchUsage(
  { watches, waits, inProcess }: Watching,
  processCapacity: number = PROCESS_CAPACITY,
  capacity: number = WATCH_CAPACITY,
): number {
  let files = FILES_PER_NEIGHBOUR * (inProcess.size - 1)
  for (const one of inProcess) files += one.watches.size + one.waits.size
  return Math.max((watches.size + waits.size) / capacity, files / processCapacity)
}

/** Whether a token with so many watches gets a further one from the reserve beyond the capacity. */
export function hasReserveFor(traffic: Watching, own: number): boolean {
  const reserve = RESERVE_PART * WATCH_CAPACITY
  return own < reserve / 2 && watchUsage(traffic, PROCESS_CAPACITY, WATCH_CAPACITY + reserve) < 1
}

function ownLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'utf8')
  } catch {
    return '' // not Linux
  }
}
