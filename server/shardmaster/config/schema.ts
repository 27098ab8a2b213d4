// The declaration of a configuration, shared by all its readers: peer messages, the log and the
// store (decode.ts), clients (client/shardmaster/config-decode.ts) and openapi.json.

import { assert } from '../../base/assert.ts'
import { MESSAGE_TEXT_MAX, SHARDS_MAX } from '../../base/limits.ts'
import {
  described,
  flag,
  integer,
  list,
  mapping,
  nullable,
  object,
  oneOf,
  optional,
  type Schema,
  text,
  uint,
  union,
  type ValueOf,
  variant,
} from '../../base/schema.ts'
import { RECOVERY_FIELDS } from '../recovery/change.ts'
import { restoreChangeFields, restoreSchema } from '../recovery/restore.ts'
import { identitySchema } from './identity.ts'

const SERVERS_MAX = 100

/** A gid; 0 is the shardmaster group, or no group at all. */
export const gid = integer(0, 2 ** 31 - 1)
/** Matches a gid other than 0 as the key of an object. */
const GID_KEY = /^[1-9][0-9]{0,9}$/
const ANY_GID_KEY = /^(0|[1-9][0-9]{0,9})$/
/** Free text, such as an actor or a reason. */
export const words = text(MESSAGE_TEXT_MAX)
export const servers = list(text(2048), SERVERS_MAX)

export const seats = list(text(16), SERVERS_MAX)

export const shardMoves = list(object({ shard: uint, gid }), SHARDS_MAX)
export type ShardMove = ValueOf<typeof shardMoves>[number]

/** Shards that group `from`, at `servers`, still holds although they are assigned to group `to`. */
const pendingHandoff = object({ from: gid, to: gid, shards: list(uint, SHARDS_MAX), servers })
export const pendingHandoffs = list(pendingHandoff, SHARDS_MAX)
export type PendingHandoff = ValueOf<typeof pendingHandoff>

export const cancelFields = {
  /** Selects the moves to this group; 0 selects moves to any group. */
  gid,
  /** Selects the moves of these shards; an empty list selects all shards. */
  shards: list(uint, SHARDS_MAX),
  /**
   * Also cancels the moves of shards that are already frozen. The destination may have installed
   * those shards, so that group must never run again.
   */
  force: flag,
}

/** The move of a shard to group `to` that began in configuration `config`. */
const cancelledHandoff = object({
  shard: uint,
  config: uint,
  to: gid,
  /** False if a later configuration made the move pointless, and no operator cancelled it. */
  isRequested: flag,
})
export const cancelledHandoffs = list(cancelledHandoff, SHARDS_MAX)

/** The change that produced a configuration, with who requested it and why. */
const cause = union('op', {
  init: variant({}),
  restore: variant({ ...restoreChangeFields, actor: words, reason: words }),
  /** The history was rebuilt after a loss. `from` is the newest configuration that survived. */
  rebuild: variant({ from: uint, actor: words, reason: words }),
  recover: variant({ ...RECOVERY_FIELDS.recover, actor: words, reason: words }),
  reopen: variant({ ...RECOVERY_FIELDS.reopen, actor: words, reason: words }),
  abandon: variant({ ...RECOVERY_FIELDS.abandon, actor: words, reason: words }),
  /** Group `gid` has continued with a rolled-back replica. From cluster version 7. */
  rollback: variant({ gid, actor: words, reason: words }),
  join: variant({ gid, servers, actor: words, reason: words }),
  leave: variant({ gid, actor: words, reason: words }),
  move: variant({ shard: uint, gid, actor: words, reason: words }),
  moves: variant({
    moves: shardMoves,
    pin: nullable(flag),
    actor: words,
    reason: words,
    /** The balancer made them to even out load. From cluster version 5. */
    isForLoad: optional(flag),
  }),
  address: variant({ gid, servers, actor: words, reason: words }),
  cancel: variant({ ...cancelFields, actor: words, reason: words }),
  cancelled: variant({ gid, handoffs: cancelledHandoffs, actor: words, reason: words }),
})
export type Cause = ValueOf<typeof cause>

export const gids = list(gid, SHARDS_MAX)
/** How a key maps to its shard: by the hash of the whole key, or by its first byte alone. */
export const partitioner = oneOf('hash', 'first-byte')
export type Partitioner = ValueOf<typeof partitioner>
/** Gid → base URLs. Gid 0 is the shardmaster group. */
export const addresses = mapping(ANY_GID_KEY, servers)

export const abandoned = mapping(GID_KEY, uint)

/** The part of a configuration that says where keys and replicas are. */
const placementFields = {
  num: uint,
  shards: described(gids, 'shard to owning gid, 0 for none'),
  /** The URLs are indexed by replica id. */
  groups: described(mapping(GID_KEY, servers), 'gid to base URLs'),
  partitioner,
  /** Ascending. Missing if there are none. */
  pinned: optional(
    described(list(uint, SHARDS_MAX), 'pinned shards, which joins and leaves do not move'),
  ),
  /**
   * An entry overrides the group's startup flags. (`groups` keeps a removed replica's former
   * address, for readers that do not expect ''.) Missing if no group has changed.
   */
  addresses: optional(
    described(
      addresses,
      "gid to base URLs, for groups whose membership or addresses changed ('': removed); 0: the shardmasters",
    ),
  ),
  /**
   * Only a learner on that machine is promoted to the seat. Missing before cluster version 4, and in
   * a cluster without agents.
   */
  seats: optional(
    described(
      mapping(ANY_GID_KEY, seats),
      "gid to machine ids by replica id, for groups under agents ('': none)",
    ),
  ),
  restore: optional(
    described(
      restoreSchema,
      'the latest restore of the cluster; clients are refused while it is loading',
    ),
  ),
  /** A floor for key versions (epoch.ts). Missing until it first rises. */
  epoch: optional(
    described(uint, 'all new versions are higher; rises with each recovery and restore'),
  ),
  /** The groups that have left, and for whose shards the cluster has given up waiting. */
  abandoned: optional(described(abandoned, 'gid to the configuration that abandoned it')),
  identity: optional(described(identitySchema, 'tells this cluster from others of the same name')),
}

export const placement = object(placementFields)
export type Placement = ValueOf<typeof placement>

/** The fields that the API shows. */
export const configFields = {
  ...placementFields,
  cause,
  /** Wall time of the decision, as logged by the leader. */
  at: described(uint, 'ms since 1970'),
}

export const config = object({
  ...configFields,
  /**
   * Shard → the last group other than 0 that owned it; 0 if none ever did. If all groups leave and
   * another joins, the new group fetches the data from these holders.
   */
  holders: gids,
})
export type Config = ValueOf<typeof config>

/** Checks parsed JSON in place and deletes unknown fields. Throws a DecodeError. */
export function fromJson<T>(schema: Schema<T>, raw: unknown): T {
  assert(schema.isPlain, 'JSON outside a message carries no bytes')
  return schema.decode(raw, { bytes: () => new Uint8Array(), isStrict: false, further: 0 })
}
