// From a key to its shard, and from shards to a key that probes one of them.

import { PROBE_KEY_SUFFIX } from '../../server/base/probe-key.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { keyBytes } from '../../server/client/operation.ts'
import { shardOf } from '../../server/shardmaster/config.ts'

const ASCII = 128
/** Misses a given shard with a probability of e^-20. */
const CANDIDATES_PER_SHARD = 20

export function shardOfKey(key: string, config: ConfigView): number {
  return shardOf(keyBytes(key), config.partitioner, config.shards.length)
}

/** Null if there is none: partitioning by first byte leaves shards that no ASCII key reaches. */
export function probeKeyIn(shards: ReadonlySet<number>, config: ConfigView): string | null {
  if (shards.size === 0) return null
  const count = config.partitioner === 'hash' ? CANDIDATES_PER_SHARD * config.shards.length : ASCII
  for (let index = 0; index < count; index++) {
    const key = `${String.fromCharCode((index + 97) % ASCII)}${index}${PROBE_KEY_SUFFIX}`
    if (shards.has(shardOfKey(key, config))) return key
  }
  return null
}
