// Lets bulk transfers trigger minor garbage collections. Buffers live outside the heap, and V8 runs
// a full collection for every 64 MB of them. During a copy or a backup that happens several times a
// second and takes up to half of the CPU time. Collecting the buffers while they are young costs
// almost nothing.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { IS_NODE } from '../client/connection/connect.ts'

/** Each byte that is transferred leaves a few bytes of garbage. */
const COLLECT_BYTES = 3 * 1024 * 1024

/** These belong to the process, as its heap does. */
let collect: ((how: { readonly type: 'minor' }) => void) | null = null
let uncollected = 0

/** Counts transferred bytes, and collects the young generation after every few megabytes. */
export function collectAfter(bytes: number): void {
  uncollected += bytes
  if (uncollected < COLLECT_BYTES || !IS_NODE) return
  uncollected = 0
  if (collect === null) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc')
  }
  collect?.({ type: 'minor' })
}
