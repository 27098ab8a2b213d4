// Buffers that came from a socket lie outside the heap, and V8 looks through all of the heap for each 64 MB of them:
// several times a second in a copy, for a quarter of its processor time. Collected while young they cost nearly nothing.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Gives what collects the young generation now. */
export function youngCollector(): () => void {
  setFlagsFromString('--expose-gc')
  const collect: (how: { readonly type: 'minor' }) => void = runInNewContext('gc')
  return () => collect({ type: 'minor' })
}
