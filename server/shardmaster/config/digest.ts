// A short digest of a configuration, by which the audit compares replicas of any release. The
// digest's inputs must not change, or replicas would seem to diverge during a rolling upgrade.
// It omits the identity and the seats, which a group below cluster version 4 does not store.

import { fnv1aBytes } from '../../base/bytes.ts'
import type { Ownership } from '../../base/ownership.ts'
import type { Config } from './config.ts'

const digests = new WeakMap<Config, string>()

/**
 * The digest as eight hex digits. It covers the time of the decision, so unrelated clusters have
 * different digests from configuration 1 on.
 */
export function digestOf(config: Config): string {
  const known = digests.get(config)
  if (known !== undefined) return known
  const { num, at, cause, partitioner, shards, holders, groups } = config
  const { pinned = [], addresses = {}, epoch = 0, abandoned = {} } = config
  const placement = [partitioner, shards, holders, groups, pinned, addresses, abandoned]
  const bytes = Buffer.from(JSON.stringify([num, at, cause.op, epoch, ...placement]))
  const digest = fnv1aBytes(bytes).toString(16).padStart(8, '0')
  digests.set(config, digest)
  return digest
}

export function ownershipAt(config: Config | null, served: Ownership['served']): Ownership | null {
  if (config === null) return null
  return { config: config.num, digest: digestOf(config), shardCount: config.shards.length, served }
}
