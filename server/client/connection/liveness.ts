// Tells a node that is slow to serve a request from one that cannot be reached. A request may
// rightly wait for seconds, so its silence proves nothing. But every node answers `/healthz` at once.

import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import type { ConnectionPool } from './connections.ts'

/** The usual `probeMs` of a first attempt. An unreachable node is left after twice this time. */
export const PROBE_AFTER_MS = 500

/**
 * Probes the node whenever it has been silent for `everyMs`, and calls `onSilent` if it then stays
 * silent for as long again. Returns the function that stops this.
 */
export function watchLiveness(
  pool: ConnectionPool,
  everyMs: number,
  { probe, onSilent }: { readonly probe: () => void; readonly onSilent: () => void },
): () => void {
  let probedAt = Number.NEGATIVE_INFINITY
  let isStopped = false
  // Read the sockets first: this process may have been paused while a response arrived.
  const checkAfter = (ms: number) => setTimeout(() => setImmediate(check), Math.max(1, ms))
  const check = (): void => {
    if (isStopped) return
    const now = performance.now()
    const heardAt = Math.max(pool.respondedAt, pool.tls?.handshakeAt ?? pool.respondedAt)
    if (heardAt < probedAt) {
      // On a slow link, a probe waits behind the bodies in transit.
      const leftMs = pool.silenceDeadline(probedAt, everyMs) - now
      if (leftMs <= 0) return onSilent()
      timer = checkAfter(Math.min(everyMs, leftMs))
    } else if (now < heardAt + everyMs) {
      timer = checkAfter(heardAt + everyMs - now)
    } else {
      probedAt = now
      probe()
      timer = checkAfter(everyMs)
    }
  }
  let timer = checkAfter(everyMs)
  return () => {
    isStopped = true
    clearTimeout(timer)
  }
}
