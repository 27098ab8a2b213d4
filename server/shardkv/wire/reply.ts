// The replies of a shardkv replica, and their encoding in sessions. Every outcome is definite
// except `unknown`: that request may still take effect, and must be retried with the same request
// number.

import { assert } from '../../base/assert.ts'
import {
  ByteReader,
  type ByteString,
  type ByteWriter,
  DecodeError,
  uintLength,
} from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import type { ReplyCodec } from '../../replica/session.ts'
import type { BackupReply } from '../backup/protocol.ts'
import type { SizesPage } from '../kv/list-sizes.ts'
import type { RestoreReply } from '../restore/batch.ts'
import type { SnapshotReply } from '../snapshot/protocol.ts'
import type { Change } from '../watch/recent.ts'

/** Outcomes of a request that was run: these are kept in sessions. */
export type RunReply =
  | {
      readonly type: 'ok'
      /** The version that was read or written. A delete consumes a version too. */
      readonly version: number
      /** A read's value, an add's sum, or puthash's previous value. Empty if there is none. */
      readonly value: Uint8Array
      readonly slot: number
    }
  | { readonly type: 'noSuchKey'; readonly slot: number }
  /** The condition did not hold; `version` is the key's, 0 when it is absent. */
  | { readonly type: 'conditionFailed'; readonly version: number; readonly slot: number }
  /** An add failed: the stored value or the sum is not a safe integer. */
  | { readonly type: 'notNumber'; readonly slot: number }
  /** A transaction aborted because the condition on `key`, which is at `version`, did not hold. */
  | {
      readonly type: 'checkFailed'
      readonly version: number
      readonly key: ByteString
      readonly slot: number
    }
  /** A transaction aborted because it took too long. */
  | { readonly type: 'givenUp'; readonly slot: number }

/** Rejections. This attempt had no effect, except that `unknown` may have. */
export type RefusedReply =
  /** The same request number came with other content. */
  | { readonly type: 'requestMismatch' }
  /** The request may have run before, but its reply is no longer kept. */
  | { readonly type: 'sessionExpired' }
  /** The shard belongs to group `gid` in configuration `config`, as far as is known here. */
  | {
      readonly type: 'wrongGroup'
      readonly config: number
      readonly gid: number
      readonly servers: readonly string[]
      /** This group is the new owner, but group `gid` still serves the shard during the handoff. */
      readonly isComing?: boolean
      /** The shard's previous owner, which serves it if the move has not finished. */
      readonly source?: { readonly gid: number; readonly servers: readonly string[] }
    }
  /** The shard is in the middle of a handoff, and will be served again shortly. */
  | { readonly type: 'shardMoving'; readonly config: number }
  /** No group serves the shard. `missing`: the gid of this group, if its data is missing. */
  | { readonly type: 'noGroup'; readonly config: number; readonly missing?: number }
  /** No group has the shard's data. Final until an operator reopens the shard. */
  | { readonly type: 'shardLost'; readonly shard: number }
  /** A transaction has locked the key, and will release it shortly. */
  | { readonly type: 'keyHeld' }
  /** The cluster is being restored from a backup. */
  | { readonly type: 'restoring' }
  /** The request needs a newer cluster version. `isPending`: the group is about to adopt one. */
  | { readonly type: 'olderRules'; readonly isPending?: boolean }
  | { readonly type: 'notLeader'; readonly leader: number | null }
  /**
   * The write would add data, and the group's disks are full: kv/admission.ts. Only a gateway's own
   * refusal has `quota`, which names a prefix's quota instead.
   */
  | { readonly type: 'diskFull'; readonly quota?: string }
  /** With `retryAfterMs`, admission could not have served the request in time; else a queue is full. */
  | { readonly type: 'overloaded'; readonly retryAfterMs?: number }
  | { readonly type: 'unknown' }

export type KeyReply = (RunReply | RefusedReply) & {
  /** Set on stale reads: µs since this replica last heard from a leader, 0 on the leader. */
  readonly staleMicros?: number
  /** Set on reads of a key that expires: the remaining TTL. */
  readonly ttlMs?: number
  /** The write ran earlier, and this is the reply that its session kept. */
  readonly isReplayed?: boolean
}

export type ShardkvReply =
  | KeyReply
  | RestoreReply
  | BackupReply
  | SnapshotReply
  /**
   * The replies to a multi-key request, in order. A single rejection of all keys may come instead.
   */
  | { readonly type: 'each'; readonly replies: readonly KeyReply[] }
  /**
   * A page of keys. `shards`: the shards that it covers. `isWhole`: no keys follow. `givers`: the
   * sources that still hold other requested shards.
   */
  | {
      readonly type: 'listed'
      readonly shards: readonly number[]
      readonly givers: readonly number[]
      readonly entries: readonly ListedEntry[]
      readonly isWhole: boolean
      /** A transaction locked a key of the page in this slot or before. No shard is listed then. */
      readonly lockedAsOf?: number
      /** The shards among `shards` whose data was lost. None of their keys is listed. */
      readonly lost?: readonly number[]
      /** Set if sizes were asked for, and the shard is served here with its data. */
      readonly sizes?: SizesPage
    }
  /** The changes for a watch. `served` lists this group's shards, each with its newest version. */
  | {
      readonly type: 'changes'
      readonly served: readonly ServedShard[]
      readonly changes: readonly Change[]
    }

export type ListedReply = Extract<ShardkvReply, { type: 'listed' }>

export type ServedShard = { readonly shard: number; readonly version: number }

export type ListedEntry = {
  readonly key: ByteString
  readonly version: number
  /** Empty unless values were requested. */
  readonly value: Uint8Array
  /** Set if the key expires: the remaining TTL. */
  readonly ttlMs?: number
}

/** Narrows the reply to a request that has a single outcome. */
export function singleReply(reply: ShardkvReply | null): KeyReply | null {
  const isAlone =
    reply?.type !== 'each' &&
    reply?.type !== 'listed' &&
    reply?.type !== 'changes' &&
    reply?.type !== 'restoreStatus' &&
    reply?.type !== 'snapshot' &&
    reply?.type !== 'backup'
  assert(isAlone, 'what is asked for alone is answered alone')
  return reply
}

/** The reply to a request on one key or on several. */
export type KeysReply = Exclude<
  ShardkvReply,
  { type: 'listed' | 'changes' | 'restoreStatus' | 'backup' | 'snapshot' }
>

/**
 * Marks a session's stored reply as replayed. The mark is set only from cluster version 4 on,
 * because the first release rejects unknown fields.
 */
export function replayed(reply: RunReply, { marksReplays }: Rules): RunReply & KeyReply {
  return marksReplays ? { ...reply, isReplayed: true } : reply
}

/** The request was run, now or before. */
export function isRun(reply: ShardkvReply): reply is RunReply {
  return RUN_TYPES.some(type => type === reply.type)
}

/** Whether a retry would get the same reply. */
export function isFinal(reply: KeyReply): boolean {
  if (reply.type === 'olderRules') return reply.isPending !== true
  return isRun(reply) || FINAL_REFUSALS.has(reply.type)
}

const RUN_TYPES = [
  'ok',
  'noSuchKey',
  'conditionFailed',
  'notNumber',
  'checkFailed',
  'givenUp',
] as const
const FINAL_REFUSALS = new Set(['requestMismatch', 'sessionExpired', 'diskFull', 'shardLost'])

/** The replies of writes as their sessions keep them. */
export const RUN_REPLIES: ReplyCodec<RunReply> = {
  lengthOf: runReplyLength,
  write: writeRunReply,
  decode: decodeRunReply,
}

/** The encoded length, which counts against a session's limit. */
function runReplyLength(reply: RunReply): number {
  const head = 1 + uintLength(reply.slot)
  if (!('version' in reply)) return head
  const version = uintLength(reply.version)
  if (reply.type === 'conditionFailed') return head + version
  const { length } = reply.type === 'ok' ? reply.value : reply.key
  return head + version + uintLength(length) + length
}

export function writeRunReply(writer: ByteWriter, reply: RunReply): void {
  writer.u8(RUN_TYPES.indexOf(reply.type)).uint(reply.slot)
  if (!('version' in reply)) return
  writer.uint(reply.version)
  if (reply.type === 'ok') writer.bytes(reply.value)
  if (reply.type === 'checkFailed') writer.byteString(reply.key)
}

function decodeRunReply(bytes: Uint8Array): RunReply {
  return readRunReply(new ByteReader(bytes))
}

export function readRunReply(reader: ByteReader): RunReply {
  const type = RUN_TYPES[reader.u8()]
  const slot = reader.uint()
  if (type === 'noSuchKey' || type === 'notNumber' || type === 'givenUp') return { type, slot }
  const version = reader.uint()
  if (type === 'conditionFailed') return { type, slot, version }
  if (type === 'checkFailed') return { type, slot, version, key: reader.byteString() }
  if (type === 'ok') return { type, slot, version, value: reader.bytes() }
  throw new DecodeError('run reply')
}
