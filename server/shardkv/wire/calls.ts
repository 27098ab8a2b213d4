// The schemas of the requests that nodes forward to a shardkv replica, and of the replies.

import { KEYSPACE_ID_MAX } from '../../base/keyspace-rows.ts'
import {
  ATOMIC_KEYS_MAX,
  BATCH_REQUEST_OPS_MAX,
  CLIENT_ID_LENGTH_MAX,
  KEY_BYTES_MAX,
  LIST_BYTES_MAX,
  LIST_KEYS_MAX,
  LIST_SHARDS,
  SHARDS_MAX,
  TTL_MS_MAX,
  WATCH_SHARDS_MAX,
} from '../../base/limits.ts'
import {
  byteString,
  bytes,
  type CallSchema,
  flag,
  integer,
  list,
  nullable,
  object,
  oneOf,
  optional,
  pair,
  type Schema,
  text,
  uint,
  union,
  variant,
} from '../../base/schema.ts'
import { LABEL_LENGTH_MAX, LABEL_PATTERN } from '../../replica/session-label.ts'
import { client, label, leader, number, session } from '../../shardmaster/calls.ts'
import { gid, servers } from '../../shardmaster/config/schema.ts'
import { backupResult, backupStep } from '../backup/protocol.ts'
import { CALL_KINDS } from '../keyspaces/calls.ts'
import type { Folders } from '../kv/list-order.ts'
import {
  type Condition,
  type Item,
  type ItemGet,
  type NumberedWrite,
  PACED_KINDS,
  type ShardkvRequest,
  type Write,
} from '../kv/operation.ts'
import { restoreRequest, restoreStatus } from '../restore/batch.ts'
import { snapshotRequest, snapshotResult } from '../snapshot/protocol.ts'
import type { Change } from '../watch/recent.ts'
import { shardkvCallForm } from './call-form.ts'
import type { KeyReply, ListedEntry, RunReply, ServedShard, ShardkvReply } from './reply.ts'
import { sizesPage, sizesQuery } from './sizes.ts'
import { voucher } from './voucher.ts'

const key = byteString(KEY_BYTES_MAX)
/** A client's name as it is logged, with its label if it has one. */
export const labelledClient = text(
  CLIENT_ID_LENGTH_MAX + LABEL_LENGTH_MAX,
  new RegExp(`^[A-Za-z0-9._-]+(?:${LABEL_PATTERN})?$`),
)

const put = variant({ value: bytes, ttlMs: optional(uint), keepTtl: optional(flag) })
const touch = variant({ ttlMs: uint })
const add = variant({ value: bytes, ttlMs: optional(uint) })

const writes = { put, delete: variant({}), puthash: variant({ value: bytes }), touch, add }
const write = union<Write, 'op'>('op', writes)
/** Only a write that is sent alone can extend a lease. */
const singleWrite = union<Write, 'op'>('op', {
  ...writes,
  touch: variant({ ttlMs: uint, extendMs: optional(integer(1, TTL_MS_MAX)) }),
})

const condition = union<Condition, 'type'>('type', {
  none: variant({}),
  ifVersion: variant({ version: uint }),
  ifAbsent: variant({}),
  ifPresent: variant({}),
})

const staleMicros = optional(uint)
const ttlMs = optional(uint)
const pacedAs = optional(oneOf(...PACED_KINDS))
const isReplayed = optional(flag)

const runReplies = {
  ok: variant({ version: uint, value: bytes, slot: uint, staleMicros, ttlMs, isReplayed }),
  noSuchKey: variant({ slot: uint, staleMicros, isReplayed }),
  conditionFailed: variant({ version: uint, slot: uint, staleMicros, isReplayed }),
  notNumber: variant({ slot: uint, staleMicros, isReplayed }),
  checkFailed: variant({ version: uint, key, slot: uint, staleMicros, isReplayed }),
  givenUp: variant({ slot: uint, staleMicros, isReplayed }),
}

const source = optional(object<{ gid: number; servers: readonly string[] }>({ gid, servers }))

const keyReplies = {
  ...runReplies,
  requestMismatch: variant({ staleMicros }),
  sessionExpired: variant({ staleMicros }),
  wrongGroup: variant({
    config: uint,
    gid,
    servers,
    isComing: optional(flag),
    source,
    staleMicros,
  }),
  shardMoving: variant({ config: uint, staleMicros }),
  shardLost: variant({ shard: uint, staleMicros }),
  noGroup: variant({ config: uint, missing: optional(uint), staleMicros }),
  olderRules: variant({ isPending: optional(flag), staleMicros }),
  keyHeld: variant({ staleMicros }),
  restoring: variant({ staleMicros }),
  notLeader: variant({ leader, staleMicros }),
  diskFull: variant({ staleMicros }),
  overloaded: variant({ retryAfterMs: optional(uint), staleMicros }),
  unknown: variant({ staleMicros }),
}

export const runReply = union<RunReply, 'type'>('type', runReplies)
export const keyReply = union<KeyReply, 'type'>('type', keyReplies)

const atomicWrite = union<NonNullable<Item['write']>, 'op'>('op', {
  put,
  delete: variant({}),
  touch,
  add,
})
export const items = list(
  object<Item>({
    key,
    condition,
    write: nullable(atomicWrite),
    resultIndex: optional(uint),
    get: optional(object<ItemGet>({ index: uint, bytesMax: uint })),
  }),
  ATOMIC_KEYS_MAX,
)

const entry = object<ListedEntry>({ key, version: uint, value: bytes, ttlMs })

const change = object<Change>({
  shard: uint,
  version: uint,
  key,
  value: nullable(bytes),
  isExpired: optional(flag),
})
/** The most changes in a response: each counts at least one byte against LIST_BYTES_MAX. */
const CHANGES_MAX = LIST_BYTES_MAX + 1

const many = <T>(inner: Schema<T>): Schema<readonly T[]> => list(inner, BATCH_REQUEST_OPS_MAX)

export const shardkvCalls: CallSchema<ShardkvRequest, ShardkvReply> = {
  lostReply: { type: 'unknown' },
  form: shardkvCallForm,
  request: union<ShardkvRequest, 'type'>('type', {
    get: variant({ key, consistency: oneOf('linearizable', 'stale'), voucher }),
    write: variant({ key, write: singleWrite, condition, session, pacedAs }),
    gets: variant({ keys: many(key), voucher }),
    writes: variant({
      client,
      label,
      acked: uint,
      writes: many(object<NumberedWrite>({ number, key, write, condition })),
      pacedAs,
    }),
    list: variant({
      gid,
      first: uint,
      end: uint,
      // A bound may be one byte longer than a key, to name the position just after that key.
      from: byteString(KEY_BYTES_MAX + 1),
      to: byteString(KEY_BYTES_MAX + 1),
      limit: integer(1, LIST_KEYS_MAX),
      hasValues: flag,
      asOf: optional(uint),
      pacedAs,
      isReverse: optional(flag),
      folders: optional(object<Folders>({ prefix: key, delimiter: key })),
      sizes: optional(sizesQuery),
    }),
    backup: variant({ gid, step: backupStep }),
    atomic: variant({ session, items }),
    restore: restoreRequest,
    snapshot: snapshotRequest,
    keyspace: variant({
      id: integer(0, KEYSPACE_ID_MAX),
      kind: oneOf(...CALL_KINDS),
      calls: bytes,
      count: uint,
      addsData: flag,
      session: optional(session),
    }),
    changes: variant({
      gid,
      after: list(pair(uint, uint), WATCH_SHARDS_MAX),
      isPatient: flag,
    }),
  }),
  reply: union<ShardkvReply, 'type'>('type', {
    ...keyReplies,
    backup: variant({ result: backupResult }),
    snapshot: variant({ result: snapshotResult }),
    restoreStatus: variant({ status: restoreStatus }),
    each: variant({ replies: many(keyReply) }),
    listed: variant({
      shards: list(uint, LIST_SHARDS),
      givers: list(gid, LIST_SHARDS),
      entries: list(entry, LIST_KEYS_MAX),
      isWhole: flag,
      lockedAsOf: optional(uint),
      lost: optional(list(uint, LIST_SHARDS)),
      sizes: optional(sizesPage),
    }),
    changes: variant({
      served: list(object<ServedShard>({ shard: uint, version: uint }), SHARDS_MAX),
      changes: list(change, CHANGES_MAX),
    }),
  }),
}
