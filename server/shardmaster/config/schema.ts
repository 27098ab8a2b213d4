// The schema of a configuration, shared by all its readers: peer messages, the log and the store
// (decode.ts), and clients (client/shardmaster/config-decode.ts).

import { assert } from '../../base/assert.ts'
import { MESSAGE_TEXT_MAX, SHARDS_MAX } from '../../base/limits.ts'
import {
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
  variant,
} from '../../base/schema.ts'
import type { CancelledHandoff } from '../changes/cancel.ts'
import type { PendingHandoff } from '../polls/holdings.ts'
import { RECOVERY_FIELDS } from '../recovery/change.ts'
import { restoreChangeFields, restoreSchema } from '../recovery/restore.ts'
import type { Cause, Config, ShardMove } from './config.ts'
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

export const shardMoves = list(object<ShardMove>({ shard: uint, gid }), SHARDS_MAX)

export const pendingHandoffs = list(
  object<PendingHandoff>({ from: gid, to: gid, shards: list(uint, SHARDS_MAX), servers }),
  SHARDS_MAX,
)
export const cancelFields = { gid, shards: list(uint, SHARDS_MAX), force: flag }
export const cancelledHandoffs = list(
  object<CancelledHandoff>({ shard: uint, config: uint, to: gid, isRequested: flag }),
  SHARDS_MAX,
)

const cause = union<Cause, 'op'>('op', {
  init: variant({}),
  restore: variant({ ...restoreChangeFields, actor: words, reason: words }),
  rebuild: variant({ from: uint, actor: words, reason: words }),
  recover: variant({ ...RECOVERY_FIELDS.recover, actor: words, reason: words }),
  reopen: variant({ ...RECOVERY_FIELDS.reopen, actor: words, reason: words }),
  abandon: variant({ ...RECOVERY_FIELDS.abandon, actor: words, reason: words }),
  join: variant({ gid, servers, actor: words, reason: words }),
  leave: variant({ gid, actor: words, reason: words }),
  move: variant({ shard: uint, gid, actor: words, reason: words }),
  moves: variant({ moves: shardMoves, pin: nullable(flag), actor: words, reason: words }),
  address: variant({ gid, servers, actor: words, reason: words }),
  cancel: variant({ ...cancelFields, actor: words, reason: words }),
  cancelled: variant({ gid, handoffs: cancelledHandoffs, actor: words, reason: words }),
})

export const gids = list(gid, SHARDS_MAX)
export const partitioner = oneOf('hash', 'first-byte')
/** Gid → base URLs. Gid 0 is the shardmaster group. */
export const addresses = mapping(ANY_GID_KEY, servers)

export const abandoned = mapping(GID_KEY, uint)

/** The part of a configuration that says where keys and replicas are. */
export type Placement = Omit<Config, 'holders' | 'cause' | 'at'>

const placementFields = {
  num: uint,
  shards: gids,
  groups: mapping(GID_KEY, servers),
  partitioner,
  pinned: optional(list(uint, SHARDS_MAX)),
  addresses: optional(addresses),
  seats: optional(mapping(ANY_GID_KEY, seats)),
  restore: optional(restoreSchema),
  epoch: optional(uint),
  abandoned: optional(abandoned),
  identity: optional(identitySchema),
}

export const placement = object<Placement>(placementFields)
export const config = object<Config>({ ...placementFields, holders: gids, cause, at: uint })

/** Checks parsed JSON in place and deletes unknown fields. Throws a DecodeError. */
export function fromJson<T>(schema: Schema<T>, raw: unknown): T {
  assert(schema.isPlain, 'JSON outside a message carries no bytes')
  return schema.decode(raw, { bytes: () => new Uint8Array(), isStrict: false, further: 0 })
}
