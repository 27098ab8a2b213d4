// Numbered configurations: which group owns which shard. Config 0 has no groups and every shard at
// gid 0. A configuration never changes once it is decided; the next one has the next number, except
// after a rebuild.

import { type ByteString, fnv1a } from '../base/bytes.ts'
import type { CancelChange, Cancelled } from './cancel.ts'
import type { ClusterIdentity } from './identity.ts'
import type { RecoveryChange } from './recovery-change.ts'
import type { Restore, RestoreChange } from './restore.ts'

/** How a key finds its shard. `first-byte` is the original course's rule. */
export type Partitioner = 'hash' | 'first-byte'

export type ShardMove = { readonly shard: number; readonly gid: number }

/** What made a configuration, and who asked for it, why. */
export type Cause =
  | { readonly op: 'init' }
  | (RestoreChange & { readonly actor: string; readonly reason: string })
  /** The history continues here after a gap. `from`: the newest configuration that anybody knew. */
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
  /** shard → owner's gid, 0 when no group exists. */
  readonly shards: readonly number[]
  /**
   * shard → the last group other than 0 that owned it, 0 if none ever did. Where all groups left
   * and another joins, the newcomer fetches the data from here: nothing is lost in between.
   */
  readonly holders: readonly number[]
  /** gid (as a decimal string) → base URLs of its replicas; the position is the replica id. */
  readonly groups: Readonly<Record<string, readonly string[]>>
  readonly partitioner: Partitioner
  /** Shards that joins and leaves leave where they are, ascending; missing: none. */
  readonly pinned?: readonly number[]
  /**
   * gid → base URLs by replica id, of groups whose replicas have moved, come or gone; '' where one was removed. 0:
   * the shardmasters. The group goes by these, and no more by what it was started with. (`groups` names the former
   * address there, for those who know no removed replicas.) Missing: there is no such group.
   */
  readonly addresses?: Readonly<Record<string, readonly string[]>>
  /** A floor for versions: epoch.ts. Missing until the first recovery or restore. */
  readonly epoch?: number
  /** gid → the configuration that gave up waiting for shards from that group. */
  readonly abandoned?: Readonly<Record<string, number>>
  /** Missing: no restore of the cluster was ever begun. */
  readonly restore?: Restore
  /** Missing until the first change at cluster version 4. */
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
 * Base URLs of a group's replicas by id, '' where one was removed; 0: the shardmasters. Null: nobody has told, or
 * there is no such group.
 */
export function placesOf(
  { groups, addresses = {} }: Pick<Config, 'groups' | 'addresses'>,
  gid: number,
): readonly string[] | null {
  const name = String(gid)
  if (Object.hasOwn(addresses, name)) return addresses[name] ?? null
  return Object.hasOwn(groups, name) ? (groups[name] ?? null) : null
}

/** Ids of the replicas that a group is to have; null: it was not said, and it keeps those that it has. */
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

/** The shard of a key given as the characters of its UTF-8 bytes. */
export function shardOf(key: ByteString, partitioner: Partitioner, shardCount: number): number {
  const hash = partitioner === 'hash' ? fnv1a(key) : key.charCodeAt(0)
  return hash % shardCount
}
