// Numbered configurations: which group owns which shard. Configuration 0 has no groups and assigns
// every shard to gid 0. A decided configuration never changes. Numbers are consecutive, except
// where the shardmasters lost data and rebuilt their history (rebuild/).

import { type ByteString, fnv1a } from '../../base/bytes.ts'
import { isRow, keyspaceOfRow } from '../../base/keyspace-rows.ts'
import type { Config, Partitioner } from './schema.ts'

export type { Cause, Config, Partitioner, ShardMove } from './schema.ts'

export function initialConfig(shardCount: number, partitioner: Partitioner): Config {
  const shards = new Array<number>(shardCount).fill(0)
  return { num: 0, shards, holders: shards, groups: {}, partitioner, cause: { op: 'init' }, at: 0 }
}

/**
 * Base URLs of a group's replicas by id, with '' for a removed one. Gid 0 is the shardmaster group.
 * Null if the configuration has no addresses for that group.
 */
export function placesOf(
  { groups, addresses = {} }: Pick<Config, 'groups' | 'addresses'>,
  gid: number,
): readonly string[] | null {
  const name = String(gid)
  if (Object.hasOwn(addresses, name)) return addresses[name] ?? null
  return Object.hasOwn(groups, name) ? (groups[name] ?? null) : null
}

/**
 * The replica ids that a group should have. Null if the group has no entry in `addresses`, in which
 * case it keeps its present members.
 */
export function idsOf({ addresses }: Config, gid: number): readonly number[] | null {
  const places = addresses?.[String(gid)]
  if (places === undefined) return null
  return [...places.keys()].filter(id => places[id] !== '')
}

/** Base URLs of all replicas of the groups of a configuration. */
export function nodesOf(config: Pick<Config, 'groups' | 'addresses'>): readonly string[] {
  const all = Object.keys(config.groups).flatMap(gid => placesOf(config, Number(gid)) ?? [])
  return all.filter(url => url !== '')
}

/** The shard of a key, which is given as one character per UTF-8 byte. */
export function shardOf(key: ByteString, partitioner: Partitioner, shardCount: number): number {
  if (isRow(key)) return keyspaceOfRow(key) % shardCount
  const hash = partitioner === 'hash' ? fnv1a(key) : key.charCodeAt(0)
  return hash % shardCount
}
