// Keeps the process's feed on a shard between the requests of a client that waits in a loop. Each new
// start would cost a round trip, and leave a long poll behind at the group.

import type { Traffic } from '../traffic.ts'
import type { ClusterFeed } from './cluster-feed.ts'
import type { Listener } from './listener-index.ts'

const LINGER_MS = 2_000
/** No key has this prefix, which is not valid UTF-8. */
const IDLE: Listener = { prefix: '\xff', onChanges: () => undefined, onLost: () => undefined }

/**
 * Returns a function that makes the feed follow a shard (null: all shards) for LINGER_MS, or until
 * the replica that counts this traffic stops.
 */
export function lingering(feed: ClusterFeed): (shard: number | null, traffic: Traffic) => void {
  const timers = new Map<number | null, NodeJS.Timeout>()
  const start = (shard: number | null, { streams, internalStreams }: Traffic): NodeJS.Timeout => {
    const control = new AbortController()
    const listener = { ...IDLE }
    for (const set of [streams, internalStreams]) set.add(control)
    feed.join(listener, shard)
    control.signal.addEventListener('abort', () => {
      for (const set of [streams, internalStreams]) set.delete(control)
      clearTimeout(timers.get(shard))
      timers.delete(shard)
      feed.leave(listener)
    })
    return setTimeout(() => control.abort(), LINGER_MS).unref()
  }
  return (shard, traffic) => {
    timers.set(shard, timers.get(shard)?.refresh() ?? start(shard, traffic))
  }
}
