// What becomes of one key in the store: its value, when it ends, and all that keeps account of it.

import { assert, unreachable } from '../../base/assert.ts'
import { type ByteString, fnv1aBytes } from '../../base/bytes.ts'
import { prefixRange, type StoreTransaction } from '../../base/store.ts'
import {
  dataKey,
  decodeVersioned,
  relativeDataKey,
  relativeDueKey,
  shardPrefix,
  Versioned,
} from '../keyspace.ts'
import type { ShardState } from '../shard.ts'
import type { RecentChanges } from '../watch/recent.ts'
import type { Condition, LoggedWrite } from './operation.ts'
import { chooseCounting, countChange, type ShardCounts } from './shard-counts.ts'

/** Where and when. */
export type WriteTarget = {
  readonly shard: number
  readonly applied: { readonly rules: { readonly exactKeys: number } }
  readonly transaction: StoreTransaction
  /** Of the shard, by which its keys end: group-time.ts. */
  readonly time?: number
  readonly recent?: RecentChanges
  /** Takes the keys, relative to the shard, that are others now: where it is copied meanwhile. */
  readonly changed?: ByteString[] | null
}

type Replacement = {
  /** Null: there was none, or will be none. */
  readonly current: Versioned | null
  readonly next: Versioned | null
  readonly version: number
  /** Nobody has deleted it: its time is over. */
  readonly isExpired?: boolean
}

const NOTHING = new Uint8Array(0)

export function replace(
  target: WriteTarget,
  state: ShardState,
  key: ByteString,
  { current, next, version, isExpired = false }: Replacement,
): void {
  store(target, key, next)
  updateTtlIndex(target, key, current?.dueAt ?? 0, next?.dueAt ?? 0)
  countChange(state, key, current?.size ?? null, next?.size ?? null)
  const { exactKeys } = target.applied.rules
  chooseCounting(state, exactKeys, fresh => countAll(fresh, target))
  target.recent?.add({ shard: target.shard, key, version, next, isExpired })
  state.version = version
}

/** Whatever was there. If that had an end, its entry is found to be of no use when it comes up. */
export function putBlindly(
  target: WriteTarget,
  state: ShardState,
  key: ByteString,
  next: Versioned,
): void {
  const { version } = next
  store(target, key, next)
  target.recent?.add({ shard: target.shard, key, version, next, isExpired: false })
  state.version = version
}

/** The value stays, with its version: nobody who watches needs to hear of it. */
export function setExpiry(
  target: WriteTarget,
  key: ByteString,
  current: Versioned,
  dueAt: number,
): void {
  const { version, source, start, end } = current
  const next = new Versioned(version, source, start, end, dueAt)
  store(target, key, next)
  target.recent?.journal?.onTouch(target.shard, key, next)
  updateTtlIndex(target, key, current.dueAt, dueAt)
}

function store(
  { shard, transaction, changed }: WriteTarget,
  key: ByteString,
  next: Versioned | null,
) {
  const at = dataKey(shard, key)
  if (next === null) transaction.delete(at)
  else transaction.put(at, next)
  changed?.push(relativeDataKey(key))
}

function updateTtlIndex(target: WriteTarget, key: ByteString, before: number, after: number): void {
  if (before === after) return
  const { shard, transaction, changed } = target
  for (const dueAt of [before, after]) {
    if (dueAt === 0) continue
    const relative = relativeDueKey(dueAt, key)
    if (dueAt === before) transaction.delete(shardPrefix(shard) + relative)
    else transaction.put(shardPrefix(shard) + relative, NOTHING)
    changed?.push(relative)
  }
}

function countAll(fresh: ShardCounts, { shard, transaction }: WriteTarget): void {
  const prefix = dataKey(shard, '')
  for (const [key, value] of transaction.range(prefixRange(prefix))) {
    countChange(fresh, key.slice(prefix.length), null, decodeVersioned(value).size)
  }
}

/** An operation, and where the value lies that came with it. */
type Content = Pick<LoggedWrite, 'op' | 'source' | 'start' | 'end' | 'keepsTtl'>

export function isMet(condition: Condition, current: Versioned | null): boolean {
  switch (condition.type) {
    case 'none':
      return true
    case 'ifAbsent':
      return current === null
    case 'ifPresent':
      return current !== null
    case 'ifVersion':
      return current?.version === condition.version
  }
}

/** Null: the key is deleted. A value that was put stays where it lies in the log. */
export function valueAfter(
  write: Content,
  version: number,
  current: Versioned | null,
  dueAt: number,
): Versioned | null | 'notNumber' {
  const { op, source, start, end } = write
  assert(op !== 'touch', 'a touch does not replace the value')
  if (op === 'delete') return null
  // A counter keeps its expiry however often it counts: its TTL applies only if it has none.
  const kept = op === 'add' || write.keepsTtl ? (current?.dueAt ?? 0) : 0
  const expiresAt = kept > 0 ? kept : dueAt
  if (op === 'put') return new Versioned(version, source, start, end, expiresAt)
  const operand = source.subarray(start, end)
  const previous = current?.value ?? NOTHING
  const computed = computeValue(op, previous, operand)
  if (computed === null) return 'notNumber'
  const text = Buffer.from(String(computed), 'latin1')
  return new Versioned(version, text, 0, text.length, expiresAt)
}

/** Whether `addedTo` would round the stored integer before it adds. */
export function roundsValue(op: Content['op'], current: Versioned | null): boolean {
  if (op !== 'add' || current === null) return false
  return !Number.isSafeInteger(Number(Buffer.from(current.value).toString('latin1')))
}

/** The result of an operation that derives the new value from the previous one. */
function computeValue(
  op: Exclude<Content['op'], 'put' | 'delete' | 'touch'>,
  previous: Uint8Array,
  operand: Uint8Array,
): number | null {
  switch (op) {
    case 'add':
      return addedTo(previous, operand)
    case 'puthash':
      return fnv1aBytes(operand, fnv1aBytes(previous))
    default:
      return unreachable(op)
  }
}

const NUMBER = /^-?\d{1,16}$/

/** What is absent counts as 0. Null: that is no whole number, or the sum is none that JavaScript has. */
export function addedTo(previous: Uint8Array, operand: Uint8Array): number | null {
  const text = Buffer.from(previous).toString('latin1') || '0'
  const sum = Number(text) + Number(Buffer.from(operand).toString('latin1'))
  return NUMBER.test(text) && Number.isSafeInteger(sum) ? sum : null
}
