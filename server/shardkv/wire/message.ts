// The messages with which a group polls the shardmasters and hands shards to other groups, declared
// as in paxos/message.ts. A response goes to the address that the message came from.

import type { ByteString } from '../../base/bytes.ts'
import { CONFIGS_PER_POLL, SHARDS_MAX } from '../../base/limits.ts'
import {
  bytes,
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
import type { Config } from '../../shardmaster/config/config.ts'
import { cancelledHandoffs, config } from '../../shardmaster/config/schema.ts'

/** How much of a shard a group holds; `keys` and `bytes` (keys and values) count data alone. */
export type ShardSize = {
  readonly shard: number
  readonly keys: number
  readonly bytes: number
  /** Set if it differs from `keys`, which includes the rows of keyspaces: inventory.ts. */
  readonly clientKeys?: number
  /** The recent number of requests per second. */
  readonly load?: number
}

/** The measured speed of the group's latest handoffs, from which the next ones are forecast. */
export type Pace = {
  readonly bytesPerSecond: number
  /** How long no group served the shard, in µs. */
  readonly pauseMicros: number
  /** The group's host has busy clients, and the figures are those of handoffs beside such clients. */
  readonly hasClients?: boolean
}

/** The totals that the source sends with a shard's last chunk. */
export type ShardTotal = {
  /**
   * The counts are extrapolated from one key in this many (kv/shard-counts.ts); 1: they are exact.
   */
  readonly sample: number
  readonly keys: number
  readonly bytes: number
  /** The shard's latest version, from which the destination continues. */
  readonly version: number
  /** The shard's clock for TTLs; missing at cluster versions without TTLs. */
  readonly time?: number
  readonly isLost?: boolean
  /** The shard's epoch, for its keyspaces; missing below cluster version 6, or if it is 0. */
  readonly epoch?: number
  /** When the grace period of its leases began, by its clock; missing if one begins on arrival. */
  readonly graceBeganAt?: number
}

/**
 * The progress of a copy. The copy has every key up to `cursor`, and lacks only the source's
 * changes after number `upTo` (handoff/changes.ts).
 */
export type CopyPosition = { readonly cursor: ByteString; readonly upTo: number }

/** The cursor of a copy that has sent all keys: it sorts after every key within a shard. */
export const COPY_END: ByteString = '~'

/** How fast a destination takes the chunks of one copy. Sizes are in cost (base/pacer.ts). */
export type CopyCredit = {
  /** The cost per second. */
  readonly rate: number
  /** The cost that may be in flight. */
  readonly window: number
  /** The pause before the next chunk, while other moves have their turns on that host. */
  readonly waitMicros: number
}

export type ReceiveResult =
  /** The destination has logged a frozen shard up to `cursor`. */
  | { readonly type: 'progress'; readonly cursor: ByteString }
  /** The destination has logged a copy up to `place`. */
  | {
      readonly type: 'copied'
      readonly copy: number
      readonly place: CopyPosition
      readonly credit: CopyCredit
    }
  /**
   * The destination's log holds the whole shard, so the source may release it. `sum`: the checksum
   * of the received data (handoff/shard-checksum.ts), if the destination knows it. `wordSum`
   * replaces it from cluster version 5 on.
   */
  | { readonly type: 'installed'; readonly sum?: number; readonly wordSum?: number }
  /**
   * The destination has not adopted the move's configuration: retry soon. `isUnexpected`: the
   * destination is past that configuration, and never awaited the shard.
   */
  | { readonly type: 'notReady'; readonly config: number; readonly isUnexpected?: boolean }
  | { readonly type: 'notLeader'; readonly leader: number | null }

/**
 * The limit on the id of a group's data, which has eight characters for each of up to nine members
 * (paxos/bootstrap.ts).
 */
const INCARNATION_LENGTH_MAX = 100
/** The most deleted keys in one chunk: handoff/copy.ts. */
const DELETED_MAX = 100_000

const size = object<ShardSize>({
  shard: uint,
  keys: uint,
  bytes: uint,
  clientKeys: optional(uint),
  load: optional(uint),
})
const pace = object<Pace>({ bytesPerSecond: uint, pauseMicros: uint, hasClients: optional(flag) })
const total = object<ShardTotal>({
  keys: uint,
  bytes: uint,
  version: uint,
  sample: uint,
  time: optional(uint),
  isLost: optional(flag),
  epoch: optional(uint),
  graceBeganAt: optional(uint),
})
const place = object<CopyPosition>({ cursor: storeKey, upTo: uint })
const credit = object<CopyCredit>({ rate: uint, window: uint, waitMicros: uint })
const receiveResult = union<ReceiveResult, 'type'>('type', {
  progress: variant({ cursor: storeKey }),
  copied: variant({ copy: uint, place, credit }),
  installed: variant({ sum: optional(uint32), wordSum: optional(uint32) }),
  notReady: variant({ config: uint, isUnexpected: optional(flag) }),
  notLeader: variant({ leader: nullable(uint) }),
})

type Poll = {
  readonly after: number
  readonly sizes: readonly ShardSize[]
  readonly pace?: Pace
  /** When configuration `after` was decided, which distinguishes two histories. */
  readonly at?: number
  /** The polling group, set when a shardmaster forwards the poll to its leader. */
  readonly gid?: number
  /** The incarnation of the group's data: shardmaster/recovery/incarnations.ts. */
  readonly life?: string
  /** The group may start empty even if another incarnation is on record. */
  readonly isNew?: boolean
  /** The group runs with `--begin-empty`. */
  readonly hasFlag?: boolean
  /** The group has finished the moves of all configurations up to this one. */
  readonly settled?: number
  /** The response may have `deltas`. */
  readonly takesDeltas?: boolean
}

type Configs = {
  readonly after: number
  readonly configs: readonly Config[]
  /** Sent in place of `configs`, which is then empty: shardmaster/config/delta.ts. */
  readonly deltas?: readonly Uint8Array[]
  readonly latest: number
  readonly data?: 'other' | 'lost'
  /** Set with `data: 'other'` if a recovery has replaced the group's log. */
  readonly isSuperseded?: boolean
}

type Chunk = {
  readonly config: number
  readonly shard: number
  readonly entries: readonly StoreEntry[]
  readonly total: ShardTotal | null
  /**
   * The source's cluster version, from 3 on. A destination below it might not be able to read the
   * shard.
   */
  readonly rules?: number
}

type CopyChunk = Chunk & {
  readonly copy: number
  readonly at: CopyPosition
  readonly next: CopyPosition
  readonly deleted: readonly ByteString[]
  /** The source still serves the shard, so the chunk can wait. */
  readonly isServed?: boolean
}

export const SHARDKV_MESSAGES = {
  /**
   * A long poll to a shardmaster for the configurations after `after`. It gets an empty response
   * after CONFIG_POLL_MS. It carries the group's shard sizes, for rebalancing and for the check
   * before the last group leaves.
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
      takesDeltas: optional(flag),
    },
    ['configs', 'survey'],
  ),
  /**
   * The response to a poll: consecutive configurations from `after` + 1 on. `latest` is the newest
   * that the shardmaster has applied.
   *
   * `data` is set if another incarnation of the group is on record (shardmaster/recovery/incarnations.ts).
   * `other`: the group gets no configurations. `lost`: the group starts with the first of
   * `configs`, without its earlier data.
   */
  configs: message<Configs>({
    after: uintOrBefore,
    configs: list(config, CONFIGS_PER_POLL),
    deltas: optional(list(bytes, CONFIGS_PER_POLL)),
    latest: uint,
    data: optional(oneOf('other', 'lost')),
    isSuperseded: optional(flag),
  }),
  /**
   * From the source of a move in configuration `config`: the chunk of the frozen shard that follows
   * `after` ('' for the first). The destination logs each chunk.
   */
  receiveShard: message<Chunk & { readonly after: ByteString }>(
    {
      config: uint,
      shard: uint,
      after: storeKey,
      entries: storeEntries,
      /** Set on the last chunk: the shard's counts and latest version. */
      total: nullable(total),
      rules: optional(uint),
    },
    ['receiveShardReply'],
  ),
  receiveShardReply: message({ config: uint, shard: uint, result: receiveResult }),
}

export const COPY_MESSAGES = {
  /**
   * From the source of a move in configuration `config`, which still serves the shard: a chunk that
   * advances the copy from position `at` to `next`. `copy` is the source's slot in which the copy
   * began.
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
      isServed: optional(flag),
      /** Set on the last chunk, after the source has frozen the shard. */
      total: nullable(total),
      rules: optional(uint),
    },
    ['receiveShardReply'],
  ),
  /** From a follower to its leader: the rate that its host leaves to moves (handoff/move-pace.ts). */
  moveRate: message({ rate: uint }),
  /**
   * A source's report of cancelled moves to the shardmasters (CancelReport). It is repeated until a
   * configuration records them.
   */
  movesCancelled: message({ base: uint, handoffs: cancelledHandoffs }),
}

export type ShardkvMessage = MessageOf<typeof SHARDKV_MESSAGES & typeof COPY_MESSAGES>

declare module '../../base/contract.ts' {
  interface Messages {
    readonly shardkv: ShardkvMessage
  }
}
