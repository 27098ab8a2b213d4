// Runs one write: at most once per (client, number), only if its condition holds, and with the
// shard's next version. The reply is kept in the client's session, which is persisted atomically
// with the value. value.ts stores the key itself.

import { assert } from '../../base/assert.ts'
import type { Applied } from '../../base/machine.ts'
import { OPERATIONS } from '../../base/operations.ts'
import type { Rules } from '../../base/rules.ts'
import type { StoreReader } from '../../base/store.ts'
import { dataKey, findVersioned, relativeSessionKey, Versioned } from '../layout.ts'
import type { OpenSessions } from '../sessions/open-sessions.ts'
import type { ShardState } from '../shard.ts'
import { isServed } from '../shard.ts'
import { type RefusedReply, type RunReply, replayed } from '../wire/reply.ts'
import { fingerprintOf, type LoggedWrite, type WriteRequest } from './operation.ts'
import { isInSample } from './shard-counts.ts'
import {
  isMet,
  putBlindly,
  replace,
  roundsValue,
  setExpiry,
  usesValue,
  valueAfter,
  type WriteTarget,
} from './value.ts'

export type WriteResult = {
  readonly reply: RunReply | RefusedReply
  /** The write changed the shard's record. */
  readonly isChanged: boolean
  readonly isRepeated: boolean
  /** The write is its client's first in this shard. */
  readonly isNewSession: boolean
}

const EMPTY = new Uint8Array(0)

/**
 * Runs the write unless its session shows that it has run, and updates `state` in place. The caller
 * must have checked, in the same apply, that the shard is served.
 */
export function runWrite(
  write: LoggedWrite,
  state: ShardState,
  options: WriteTarget & { readonly applied: Applied; readonly sessions: OpenSessions },
): WriteResult {
  const { sessions, shard, applied, transaction } = options
  assert(isServed(state), 'a write runs only in a served shard', shard)
  const cached = sessions.at(shard, write.client, transaction)
  const { session } = cached
  const known = session.lookUp(write, write.fingerprint)
  if (known.type === 'repeated') {
    return { reply: replayed(known.reply, applied.rules), ...UNCHANGED, isRepeated: true }
  }
  if (known.type === 'mismatch') return refused('requestMismatch')
  if (known.type === 'expired') return refused('sessionExpired')
  const isNewSession = session.isNew
  const before = state.version
  const reply = runOnce(write, state, options)
  assert(
    reply.type === 'ok' || state.version === before,
    'a write that fails changes nothing',
    shard,
  )
  const sizeBefore = session.size
  session.remember(write, { reply: detached(reply), at: applied.wallMs }, applied.rules.session)
  sessions.markChanged(cached, sizeBefore, transaction)
  options.changed?.push(relativeSessionKey(cached.name))
  return { reply, isChanged: state.version !== before, isRepeated: false, isNewSession }
}

/** Copies the reply's value, which may be a view of a buffer that the session outlives. */
function detached(reply: RunReply): RunReply {
  if (reply.type !== 'ok' || reply.value.length === 0) return reply
  return { ...reply, value: Buffer.from(reply.value) }
}

/**
 * The reply that this replica's session holds for the write; null if the write is not known to have
 * run.
 */
export function storedReply(
  request: WriteRequest,
  shard: number,
  sources: { readonly sessions: OpenSessions; readonly store: Pick<StoreReader, 'get'> },
  rules: Rules,
): RunReply | null {
  const session = sources.sessions.peek(shard, request.session.client, sources.store)
  const known = session.lookUp(request.session, fingerprintOf(request))
  return known.type === 'repeated' ? replayed(known.reply, rules) : null
}

const UNCHANGED = { isChanged: false, isRepeated: false, isNewSession: false } as const

function refused(type: 'requestMismatch' | 'sessionExpired'): WriteResult {
  return { reply: { type }, ...UNCHANGED }
}

function runOnce(
  write: LoggedWrite,
  state: ShardState,
  target: WriteTarget & { readonly applied: Applied },
): RunReply {
  const { op, key } = write
  const { slot } = target.applied
  const version = state.version + 1
  if (isBlind(write, state)) {
    putBlindly(target, state, key, new Versioned(version, write.source, write.start, write.end))
    return { type: 'ok', version, value: EMPTY, slot }
  }
  const current = findVersioned(target.transaction, dataKey(target.shard, key), usesValue(op))
  if (!isMet(write.condition, current)) {
    return { type: 'conditionFailed', version: current?.version ?? 0, slot }
  }
  if (current === null && (op === 'delete' || op === 'touch')) return { type: 'noSuchKey', slot }
  const dueAt = write.ttlMs === 0 ? 0 : (target.time ?? 0) + write.ttlMs
  if (op === 'touch' && current !== null) {
    setExpiry(target, key, current, touchedDueAt(write, current, dueAt, target.applied.rules))
    return { type: 'ok', version: current.version, value: EMPTY, slot }
  }
  if (target.applied.rules.addsExactly && roundsValue(op, current))
    return { type: 'notNumber', slot }
  const next = valueAfter(write, version, current, dueAt)
  if (next === 'notNumber') return { type: next, slot }
  replace(target, state, key, { current, next, version })
  return { type: 'ok', version, value: returnedValue(op, current, next), slot }
}

/**
 * The key's expiry after a touch. Renewals of one lease may be applied in any order, and each has
 * promised its TTL, so a renewal keeps a later expiry. 0, no expiry, is the latest.
 */
function touchedDueAt(write: LoggedWrite, current: Versioned, dueAt: number, rules: Rules): number {
  if (!write.onlyExtends) return dueAt
  assert(rules.extendsLeases, 'an extension is logged only from cluster version 5 on')
  assert(write.ttlMs > 0, 'an extension has a TTL')
  return current.dueAt === 0 ? 0 : Math.max(current.dueAt, dueAt)
}

/** Whether the put can skip reading the old value, which is costly among millions of keys. */
function isBlind(
  { op, condition, key, ttlMs, keepsTtl }: LoggedWrite,
  { counting, sample }: ShardState,
): boolean {
  if (counting !== 'sample' || op !== 'put' || condition.type !== 'none') return false
  if (keepsTtl) return false
  return ttlMs === 0 && !isInSample(key, sample)
}

function returnedValue(
  op: LoggedWrite['op'],
  current: Versioned | null,
  next: Versioned | null,
): Uint8Array {
  const { returns } = OPERATIONS[op]
  if (returns === 'nothing') return EMPTY
  return (returns === 'before' ? current : next)?.value ?? EMPTY
}
