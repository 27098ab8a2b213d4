// What a shardkv replica answers. Every outcome says whether it is definite: `unknown` alone may
// take effect yet, and is to be repeated with the same request number.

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
import type { RestoreReply } from '../restore/batch.ts'
import type { Change } from '../watch/recent.ts'

/** Outcomes of a request that was run: these are kept in sessions. */
export type RunReply =
  | {
      readonly type: 'ok'
      /** The key's version: for a read the one read, for a delete the one that the delete took. */
      readonly version: number
      /** A read's value, or puthash's previous value (empty if there was none); else empty. */
      readonly value: Uint8Array
      readonly slot: number
    }
  | { readonly type: 'noSuchKey'; readonly slot: number }
  /** The condition did not hold; `version` is the key's, 0 when it is absent. */
  | { readonly type: 'conditionFailed'; readonly version: number; readonly slot: number }
  /** The value, or the sum, is no whole number that can be added to. */
  | { readonly type: 'notNumber'; readonly slot: number }
  /** Of an atomic change: what was to hold of this key does not, which has that version. */
  | {
      readonly type: 'checkFailed'
      readonly version: number
      readonly key: ByteString
      readonly slot: number
    }
  /** Of an atomic change: it took too long, and will not happen. */
  | { readonly type: 'givenUp'; readonly slot: number }

/** Outcomes of a request that was not run: it had no effect here, except `unknown`. */
export type RefusedReply =
  /** The same request number came with other content. */
  | { readonly type: 'requestMismatch' }
  /** It may have been run before; its reply is not kept any more. */
  | { readonly type: 'sessionExpired' }
  /** The shard belongs to group `gid` in configuration `config`, as far as is known here. */
  | {
      readonly type: 'wrongGroup'
      readonly config: number
      readonly gid: number
      readonly servers: readonly string[]
      /** That group still serves it, on its way to this one, which is its owner. */
      readonly isComing?: boolean
      /** The group that had it before, and serves it if its move has not finished. */
      readonly source?: { readonly gid: number; readonly servers: readonly string[] }
    }
  /** The shard is being handed over to this group; it serves again in a moment. */
  | { readonly type: 'shardMoving'; readonly config: number }
  /** `missing`: this group has not got the data that it is known by. */
  | { readonly type: 'noGroup'; readonly config: number; readonly missing?: number }
  /** No group has its data. Final until an operator reopens it. */
  | { readonly type: 'shardLost'; readonly shard: number }
  /** Somebody changes it together with others: it is free again in a moment. */
  | { readonly type: 'keyHeld' }
  /** The cluster is being restored from a backup. */
  | { readonly type: 'restoring' }
  /** The group goes by rules that do not know such a write. `isPending`: it is about to adopt newer ones. */
  | { readonly type: 'olderRules'; readonly isPending?: boolean }
  | { readonly type: 'notLeader'; readonly leader: number | null }
  /** It would add data, and the group's disks are full: admission.ts. */
  | { readonly type: 'diskFull' }
  | { readonly type: 'overloaded' }
  | { readonly type: 'unknown' }

export type KeyReply = (RunReply | RefusedReply) & {
  /** Set on stale reads: µs since this replica last heard from a leader, 0 on the leader. */
  readonly staleMicros?: number
  /** Set on reads of a key that ends: in so long. */
  readonly ttlMs?: number
  /** The write ran earlier, and this is the reply that its session kept. */
  readonly isReplayed?: boolean
}

export type ShardkvReply =
  | KeyReply
  | RestoreReply
  | BackupReply
  /** To many requests at once, in their order. A refusal of all may stand instead. */
  | { readonly type: 'each'; readonly replies: readonly KeyReply[] }
  /** `shards`: whose keys are in it. `isWhole`: there are no more. `givers`: groups that still have others of it. */
  | {
      readonly type: 'listed'
      readonly shards: readonly number[]
      readonly givers: readonly number[]
      readonly entries: readonly ListedEntry[]
      readonly isWhole: boolean
      /** A transaction locked a key of the page in this slot or before. No shard is listed then. */
      readonly lockedAsOf?: number
      /** Those of `shards` whose data was lost. None of their keys is listed. */
      readonly lost?: readonly number[]
    }
  /** `served`: shards that this group serves, each with its newest version. */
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
  /** Empty where values were not asked for. */
  readonly value: Uint8Array
  /** Set where the key ends: in so long. */
  readonly ttlMs?: number
}

/** The reply to one request. */
export function singleReply(reply: ShardkvReply | null): KeyReply | null {
  const isAlone =
    reply?.type !== 'each' &&
    reply?.type !== 'listed' &&
    reply?.type !== 'changes' &&
    reply?.type !== 'restoreStatus' &&
    reply?.type !== 'backup'
  assert(isAlone, 'what is asked for alone is answered alone')
  return reply
}

/** What a key was answered, alone or with others. */
export type KeysReply = Exclude<
  ShardkvReply,
  { type: 'listed' | 'changes' | 'restoreStatus' | 'backup' }
>

/** A session's stored reply, marked as such. Not below cluster version 4: the first release rejects unknown fields. */
export function replayed(reply: RunReply, { marksReplays }: Rules): RunReply & KeyReply {
  return marksReplays ? { ...reply, isReplayed: true } : reply
}

/** The request was run, now or before. */
export function isRun(reply: ShardkvReply): reply is RunReply {
  return RUN_TYPES.some(type => type === reply.type)
}

/** Asking again would not change it. */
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

/** What a session may keep is counted in these bytes. */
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
