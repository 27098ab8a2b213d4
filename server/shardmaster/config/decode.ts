// Encodes configurations for the log and the store, and decodes configurations and changes from
// there. Malformed JSON is a DecodeError: it means that the log or the store is damaged.

import { DecodeError } from '../../base/bytes.ts'
import { isRecord } from '../../base/json.ts'
import type { AnyChange, ShardmasterRequest } from '../operation.ts'
import { isRecoveryChange, recoveryChange } from '../recovery/change.ts'
import { restoreChange, restoreSchema } from '../recovery/restore.ts'
import type { Cause, Config, ShardMove } from './config.ts'
import { identitySchema } from './identity.ts'
import { abandoned, cancelFields, cancelledHandoffs, fromJson, gids, placement } from './schema.ts'

type Json = Readonly<Record<string, unknown>>

/** The requests that wait until a quorum has confirmed the leader. */
export type ReadRequest = Extract<
  ShardmasterRequest,
  { type: 'plan' | 'balance' | 'query' | 'history' | 'fleet' }
>

/** Encodes a configuration as JSON. Omits `holders` if it is the same as `shards`, as is usual. */
export function encodeConfig(config: Config): Uint8Array {
  const { holders, ...rest } = config
  const isSame = holders === config.shards
  return Buffer.from(JSON.stringify(isSame ? rest : { ...rest, holders }), 'utf8')
}

/**
 * Decodes a stored configuration. The order of the result's fields must not change: groups encode
 * and store the result, and replicas compare those bytes.
 */
export function decodeConfig(bytes: Uint8Array): Config {
  const json = record(parse(bytes))
  const placed = fromJson(placement, { ...json })
  const { pinned, addresses, seats, num, shards, groups, partitioner } = placed
  return {
    ...(pinned && { pinned }),
    ...(addresses && { addresses }),
    ...(seats && { seats }),
    num,
    shards,
    holders: json.holders === undefined ? shards : fromJson(gids, json.holders),
    groups,
    partitioner,
    cause: cause(json.cause),
    at: whole(json.at),
    ...(json.restore !== undefined && { restore: fromJson(restoreSchema, json.restore) }),
    ...(json.epoch !== undefined && { epoch: whole(json.epoch) }),
    ...(json.abandoned !== undefined && { abandoned: fromJson(abandoned, json.abandoned) }),
    ...(json.identity !== undefined && { identity: fromJson(identitySchema, json.identity) }),
  }
}

export function decodeChange(value: unknown): AnyChange {
  const json = record(value)
  if (isRecoveryChange({ op: String(json.op) })) {
    const { actor: _actor, reason: _reason, ...change } = json
    return fromJson(recoveryChange, change)
  }
  if (json.op === 'restore') return fromJson(restoreChange, { ...json })
  if (json.op === 'moves') {
    const pin = typeof json.pin === 'boolean' ? json.pin : null
    return { op: json.op, moves: shardMoves(json.moves), pin }
  }
  const gid = whole(json.gid)
  if (json.op === 'join' || json.op === 'address') {
    const seats = json.seats === undefined ? {} : { seats: texts(json.seats) }
    return { op: json.op, gid, servers: texts(json.servers), ...seats }
  }
  if (json.op === 'cancel') {
    const shards = fromJson(cancelFields.shards, json.shards)
    return { op: json.op, gid, shards, force: json.force === true }
  }
  if (json.op === 'leave') return { op: json.op, gid }
  if (json.op === 'move') return { op: json.op, shard: whole(json.shard), gid }
  throw new DecodeError('change')
}

function shardMoves(value: unknown): readonly ShardMove[] {
  if (!Array.isArray(value)) throw new DecodeError('not a list')
  return value.map(one => {
    const { shard, gid } = record(one)
    return { shard: whole(shard), gid: whole(gid) }
  })
}

/** Whether the value is one of the requests that the machine passes to `context.read`. */
export function isReadRequest(value: unknown): value is ReadRequest {
  if (typeof value !== 'object' || value === null || !('type' in value)) return false
  return ['plan', 'balance', 'query', 'history', 'fleet'].includes(String(value.type))
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(
      Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8'),
    )
  } catch (cause) {
    throw new DecodeError('configuration: not JSON', { cause })
  }
}

function cause(value: unknown): Cause {
  const json = record(value)
  if (json.op === 'init') return { op: 'init' }
  if (json.op === 'rebuild') {
    return {
      op: json.op,
      from: whole(json.from),
      actor: text(json.actor),
      reason: text(json.reason),
    }
  }
  if (json.op === 'rollback') {
    return { op: json.op, gid: whole(json.gid), actor: text(json.actor), reason: text(json.reason) }
  }
  if (json.op === 'cancelled') {
    const cancelled = { gid: whole(json.gid), handoffs: fromJson(cancelledHandoffs, json.handoffs) }
    return { op: json.op, ...cancelled, actor: text(json.actor), reason: text(json.reason) }
  }
  const change = { ...decodeChange(json), actor: text(json.actor), reason: text(json.reason) }
  return change.op === 'moves' && json.isForLoad === true ? { ...change, isForLoad: true } : change
}

export function record(value: unknown): Json {
  if (isRecord(value)) return value
  throw new DecodeError('not an object')
}

export function whole(value: unknown): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new DecodeError('not a whole number')
}

export function text(value: unknown): string {
  if (typeof value === 'string') return value
  throw new DecodeError('not a text')
}

function texts(value: unknown): readonly string[] {
  if (Array.isArray(value)) return value.map(text)
  throw new DecodeError('not a list')
}
