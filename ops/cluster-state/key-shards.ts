// Maps a key to its shard, and finds a probe key that falls into a given set of shards.

import { PROBE_KEY_SUFFIX } from '../../server/base/probe-key.ts'
import { keyBytes } from '../../server/client/calls/operation.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'

const ASCII = 128
/** With this many candidate keys, a given shard is missed with a probability of e^-20. */
const CANDIDATES_PER_SHARD = 20

export function shardOfKey(key: string, config: ConfigView): number {
  return shardOf(keyBytes(key), config.partitioner, config.shards.length)
}

/**
 * Returns a key that belongs to one of `shards`, or null if none is found: partitioning by first
 * byte leaves shards that no ASCII key reaches.
 */
export function probeKeyIn(shards: ReadonlySet<number>, config: ConfigView): string | null {
  if (shards.size === 0) return null
  const count = config.partitioner === 'hash' ? CANDIDATES_PER_SHARD * config.shards.length : ASCII
  for (let index = 0; index < count; index++) {
    const key = `${String.fromCharCode((index + 97) % ASCII)}${index}${PROBE_KEY_SUFFIX}`
    if (shards.has(shardOfKey(key, config))) return key
  }
  return null
}
