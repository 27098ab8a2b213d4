// Keeps the node's feed running between the requests of a client that waits in a loop. Each restart
// of the feed would cost a round trip, and leave a long poll behind at every group.

import type { Traffic } from '../traffic.ts'
import type { ClusterFeed } from './cluster-feed.ts'
import type { Listener } from './listener-index.ts'

const LINGER_MS = 2_000
/** No key has this prefix, which is not valid UTF-8. */
const IDLE: Listener = { prefix: '\xff', onChanges: () => undefined, onLost: () => undefined }

/** Returns a function that keeps the feed running for LINGER_MS, or until the server closes. */
export function lingering(feed: ClusterFeed, { streams, internalStreams }: Traffic): () => void {
  let timer: NodeJS.Timeout | undefined
  const start = (): NodeJS.Timeout => {
    const control = new AbortController()
    for (const set of [streams, internalStreams]) set.add(control)
    feed.join(IDLE)
    control.signal.addEventListener('abort', () => {
      for (const set of [streams, internalStreams]) set.delete(control)
      clearTimeout(timer)
      timer = undefined
      feed.leave(IDLE)
    })
    return setTimeout(() => control.abort(), LINGER_MS).unref()
  }
  return () => {
    timer = timer?.refresh() ?? start()
  }
}
