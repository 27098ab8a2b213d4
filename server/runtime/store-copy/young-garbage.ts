// Lets a store copy trigger minor garbage collections. Socket buffers live outside the heap, and V8
// runs a full collection for every 64 MB of them. During a copy that happens several times a second
// and takes a quarter of the CPU time. Collecting the buffers while they are young costs almost
// nothing.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Returns a function that collects the young generation. */
export function youngCollector(): () => void {
  setFlagsFromString('--expose-gc')
  const collect: (how: { readonly type: 'minor' }) => void = runInNewContext('gc')
  return () => collect({ type: 'minor' })
}
