// Numbered configurations: which group owns which shard. Configuration 0 has no groups and assigns
// every shard to gid 0. A decided configuration never changes. Numbers are consecutive, except
// where the shardmasters lost data and rebuilt their history (rebuild/).

import { type ByteString, fnv1a } from '../../base/bytes.ts'
import type { CancelChange, Cancelled } from '../changes/cancel.ts'
import type { RecoveryChange } from '../recovery/change.ts'
import type { Restore, RestoreChange } from '../recovery/restore.ts'
import type { ClusterIdentity } from './identity.ts'

/** How a key maps to its shard: by the hash of the whole key, or by its first byte alone. */
export type Partitioner = 'hash' | 'first-byte'

export type ShardMove = { readonly shard: number; readonly gid: number }

/** The change that produced a configuration, with who requested it and why. */
export type Cause =
  | { readonly op: 'init' }
  | (RestoreChange & { readonly actor: string; readonly reason: string })
  /** The history was rebuilt after a loss. `from` is the newest configuration that survived. */
  | {
      readonly op: 'rebuild'
      readonly from: number
      readonly actor: string
      readonly reason: string
    }
  | (RecoveryChange & { readonly actor: string; readonly reason: string })
  | (CancelChange & { readonly actor: string; readonly reason: string })
  | (Cancelled & { readonly op: 'cancelled'; readonly actor: string; readonly reason: string })
  | {
      readonly op: 'join'
      readonly gid: number
      readonly servers: readonly string[]
      readonly actor: string
      readonly reason: string
    }
  | { readonly op: 'leave'; readonly gid: number; readonly actor: string; readonly reason: string }
  | {
      readonly op: 'move'
      readonly shard: number
      readonly gid: number
      readonly actor: string
      readonly reason: string
    }
  | {
      readonly op: 'moves'
      readonly moves: readonly ShardMove[]
      readonly pin: boolean | null
      readonly actor: string
      readonly reason: string
    }
  | {
      readonly op: 'address'
      readonly gid: number
      readonly servers: readonly string[]
      readonly actor: string
      readonly reason: string
    }

export type Config = {
  readonly num: number
  /** Shard → the owner's gid; 0 if there are no groups. */
  readonly shards: readonly number[]
  /**
   * Shard → the last group other than 0 that owned it; 0 if none ever did. If all groups leave and
   * another joins, the new group fetches the data from these holders.
   */
  readonly holders: readonly number[]
  /** Gid (as a decimal string) → base URLs of the group's replicas, indexed by replica id. */
  readonly groups: Readonly<Record<string, readonly string[]>>
  readonly partitioner: Partitioner
  /** Shards that joins and leaves do not move, ascending. Missing if there are none. */
  readonly pinned?: readonly number[]
  /**
   * Gid → base URLs by replica id, for groups whose replicas have changed since they joined; ''
   * marks a removed replica, and gid 0 is the shardmaster group. An entry overrides the group's
   * startup flags. (`groups` keeps a removed replica's former address, for readers that do not
   * expect ''.) Missing if no group has changed.
   */
  readonly addresses?: Readonly<Record<string, readonly string[]>>
  /**
   * Gid → machine ids by replica id, for groups that run under agents (fleet/); '' for an unused id
   * or an unmanaged seat. Only a learner on that machine is promoted to the seat. Missing before
   * cluster version 4, and in a cluster without agents.
   */
  readonly seats?: Readonly<Record<string, readonly string[]>>
  /** A floor for key versions (epoch.ts). Missing until the first recovery or restore raises it. */
  readonly epoch?: number
  /**
   * Gid of a group that has left → the number of the configuration in which the cluster gave up
   * waiting for that group's shards.
   */
  readonly abandoned?: Readonly<Record<string, number>>
  /** The latest restore of the whole cluster. Missing if none was ever begun. */
  readonly restore?: Restore
  /**
   * What tells this cluster from all others. Missing until the first change at cluster version 4.
   */
  readonly identity?: ClusterIdentity
  readonly cause: Cause
  /** Wall time of the decision, in ms since 1970, as logged by the leader. */
  readonly at: number
}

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
  const hash = partitioner === 'hash' ? fnv1a(key) : key.charCodeAt(0)
  return hash % shardCount
}
