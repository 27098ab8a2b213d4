// What a shardkv group says to the shardmasters and to other groups, and what it is told; declared as
// in paxos/message.ts. Groups answer to the address that a message came from.

import type { ByteString } from '../../base/bytes.ts'
import { CONFIGS_PER_POLL, SHARDS_MAX } from '../../base/limits.ts'
import {
  flag,
  list,
  type MessageOf,
  message,
  nullable,
  object,
  oneOf,
  optional,
  text,
  uint,
  uint32,
  uintOrBefore,
  union,
  variant,
} from '../../base/schema.ts'
import type { StoreEntry } from '../../base/store.ts'
import { storeEntries, storeKey } from '../../paxos/message.ts'
import type { Config } from '../../shardmaster/config.ts'
import { cancelledHandoffs, config } from '../../shardmaster/config-schema.ts'

/** How much of a shard a group holds; `keys` and `bytes` (keys and values) count data alone. */
export type ShardSize = {
  readonly shard: number
  readonly keys: number
  readonly bytes: number
  /** Requests a second, lately. */
  readonly load?: number
}

/** How the group's last moves went. */
export type Pace = {
  readonly bytesPerSecond: number
  /** For how long nobody served the shard, µs. */
  readonly pauseMicros: number
  /** These were moves that rested for clients, and the group has some now. */
  readonly hasClients?: boolean
}

export type ShardTotal = {
  /** One key in so many was counted, and taken for so many: see shard-counts.ts. 1: all were. */
  readonly sample: number
  readonly keys: number
  readonly bytes: number
  /** The shard's write counter: versions go on from here. */
  readonly version: number
  /** Of the shard, by which its keys end; missing where none may. */
  readonly time?: number
  readonly isLost?: boolean
}

/**
 * How far a copy is: it is right for each key of the shard up to `cursor`, but for what its giver has changed
 * after `upTo` (changes.ts).
 */
export type CopyPosition = { readonly cursor: ByteString; readonly upTo: number }

/** Behind all keys of a shard. */
export const COPY_END: ByteString = '~'

export type ReceiveResult =
  /** In the receiver's log up to `cursor`; go on from there. */
  | { readonly type: 'progress'; readonly cursor: ByteString }
  /** The same of a copy whose shard is still served. `hasClients`: they wait behind each part; missing: none do. */
  | {
      readonly type: 'copied'
      readonly copy: number
      readonly place: CopyPosition
      readonly hasClients?: boolean
    }
  /** The receiver's group still goes by rules that know no copies of served shards. */
  | { readonly type: 'freezeFirst' }
  /**
   * The receiver's log holds the whole shard: the sender may release it. `sum`: of what came (shard-checksum.ts);
   * missing where the receiver can't tell.
   */
  | { readonly type: 'installed'; readonly sum?: number }
  /** Not there yet in its configurations; ask again soon. `isUnexpected`: it is past the move, and never awaited it. */
  | { readonly type: 'notReady'; readonly config: number; readonly isUnexpected?: boolean }
  | { readonly type: 'notLeader'; readonly leader: number | null }

/** Nine members' incarnations, eight characters of each: see paxos/bootstrap.ts. */
const INCARNATION_LENGTH_MAX = 100
/** A part names no more: see copy.ts. */
const DELETED_MAX = 100_000

const size = object<ShardSize>({ shard: uint, keys: uint, bytes: uint, load: optional(uint) })
const pace = object<Pace>({ bytesPerSecond: uint, pauseMicros: uint, hasClients: optional(flag) })
const total = object<ShardTotal>({
  keys: uint,
  bytes: uint,
  version: uint,
  sample: uint,
  time: optional(uint),
  isLost: optional(flag),
})
const place = object<CopyPosition>({ cursor: storeKey, upTo: uint })
const receiveResult = union<ReceiveResult, 'type'>('type', {
  progress: variant({ cursor: storeKey }),
  copied: variant({ copy: uint, place, hasClients: optional(flag) }),
  freezeFirst: variant({}),
  installed: variant({ sum: optional(uint32) }),
  notReady: variant({ config: uint, isUnexpected: optional(flag) }),
  notLeader: variant({ leader: nullable(uint) }),
})

type Poll = {
  readonly after: number
  readonly sizes: readonly ShardSize[]
  readonly pace?: Pace
  /** When configuration `after` was decided: tells two histories apart. */
  readonly at?: number
  /** Whose it is, where one shardmaster passes it to another. */
  readonly gid?: number
  /** Of the group's data: shardmaster/incarnations.ts. */
  readonly life?: string
  /** It may begin empty where it is known by other data. */
  readonly isNew?: boolean
  /** It runs with `--begin-empty`. */
  readonly hasFlag?: boolean
  /** It has finished the moves of all configurations up to this one. */
  readonly settled?: number
}

type Configs = {
  readonly after: number
  readonly configs: readonly Config[]
  readonly latest: number
  readonly data?: 'other' | 'lost'
  /** With `other`: a recovery has replaced the group's log. */
  readonly isSuperseded?: boolean
}

type Chunk = {
  readonly config: number
  readonly shard: number
  readonly entries: readonly StoreEntry[]
  readonly total: ShardTotal | null
  /** The source's cluster version, from 3 on. A destination below it might not be able to read the shard. */
  readonly rules?: number
}

type CopyChunk = Chunk & {
  readonly copy: number
  readonly at: CopyPosition
  readonly next: CopyPosition
  readonly deleted: readonly ByteString[]
}

export const SHARDKV_MESSAGES = {
  /**
   * To a shardmaster: the configurations after `after`. Kept open until there is one, answered
   * with none after CONFIG_POLL_MS. Carries the group's sizes for plans and for the last leave.
   */
  configPoll: message<Poll>(
    {
      after: uintOrBefore,
      sizes: list(size, SHARDS_MAX),
      pace: optional(pace),
      at: optional(uint),
      gid: optional(uint),
      life: optional(text(INCARNATION_LENGTH_MAX)),
      isNew: optional(flag),
      hasFlag: optional(flag),
      settled: optional(uint),
    },
    ['configs', 'survey'],
  ),
  /**
   * Without gaps from `after` + 1 on; `latest` is the newest that the answerer has applied. `data`: what the
   * group has is not what it is known by (shardmaster/incarnations.ts). `other`: so there is none for it; `lost`: it
   * begins with this one, and without what that one gives it.
   */
  configs: message<Configs>({
    after: uintOrBefore,
    configs: list(config, CONFIGS_PER_POLL),
    latest: uint,
    data: optional(oneOf('other', 'lost')),
    isSuperseded: optional(flag),
  }),
  /**
   * From the group that gives shard `shard` away in config `config`: the part of its frozen data
   * that follows `after` ('' for the first). The receiver puts each part through its own log.
   */
  receiveShard: message<Chunk & { readonly after: ByteString }>(
    {
      config: uint,
      shard: uint,
      after: storeKey,
      entries: storeEntries,
      /** Set on the last part: what the whole came to, and the shard's write counter. */
      total: nullable(total),
      rules: optional(uint),
    },
    ['receiveShardReply'],
  ),
  receiveShardReply: message({ config: uint, shard: uint, result: receiveResult }),
}

export const COPY_MESSAGES = {
  /**
   * From the group that gives shard `shard` away in config `config`, and serves it meanwhile: what brings the
   * copy that was begun at its slot `copy` from one place to the next.
   */
  copyPart: message<CopyChunk>(
    {
      config: uint,
      shard: uint,
      copy: uint,
      at: place,
      next: place,
      entries: storeEntries,
      deleted: list(storeKey, DELETED_MAX),
      /** Set when the giver has frozen the shard, and this is the rest. */
      total: nullable(total),
      rules: optional(uint),
    },
    ['receiveShardReply'],
  ),
  /** From a source to the shardmasters, until a configuration records them: see CancelReport. */
  movesCancelled: message({ base: uint, handoffs: cancelledHandoffs }),
}

export type ShardkvMessage = MessageOf<typeof SHARDKV_MESSAGES & typeof COPY_MESSAGES>

declare module '../../base/contract.ts' {
  interface Messages {
    readonly shardkv: ShardkvMessage
  }
}
