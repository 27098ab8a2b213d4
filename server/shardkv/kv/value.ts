// Computes a key's new value, and stores it together with everything that depends on it: the TTL
// index, the shard's counts, the history for watches, and the changes for a running handoff.

import { assert, isStrict, unreachable } from '../../base/assert.ts'
import { type ByteString, fnv1aBytes } from '../../base/bytes.ts'
import { prefixRange, type StoreTransaction } from '../../base/store.ts'
import { dataKey, relativeDataKey, relativeDueKey, shardPrefix, Versioned } from '../layout.ts'
import type { ShardState } from '../shard.ts'
import type { RecentChanges } from '../watch/recent.ts'
import type { Condition, LoggedWrite } from './operation.ts'
import { chooseCounting, countChange, type ShardCounts } from './shard-counts.ts'
import { ValueScan } from './value-scan.ts'

/** The shard and store transaction that a write goes to, and the trackers to notify. */
export type WriteTarget = {
  readonly shard: number
  /** From `exactKeys` keys on, a shard's counts are estimated (shard-counts.ts). */
  readonly applied: { readonly rules: { readonly exactKeys: number } }
  readonly transaction: StoreTransaction
  /** The shard's clock for TTLs: group-time.ts. */
  readonly time?: number
  /** The history of changes, for watches. */
  readonly recent?: RecentChanges
  /**
   * Collects the changed store keys, without the shard's prefix, while a handoff copies the shard.
   */
  readonly changed?: ByteString[] | null
}

/** What a write needs to know of the value that it replaces. */
export type Replaced = Pick<Versioned, 'version' | 'dueAt' | 'size'>

type Replacement = {
  /** The stored value before the write; null if the key is absent. */
  readonly current: Replaced | null
  /** The value after the write; null deletes the key. */
  readonly next: Versioned | null
  readonly version: number
  /** The key is deleted because its TTL ran out. */
  readonly isExpired?: boolean
  /** `dataKey` of the key, if the caller has it. */
  readonly storeKey?: ByteString
}

const NOTHING = new Uint8Array(0)

/** Stores or deletes the key. `current` must be what the store holds now. */
export function replace(
  target: WriteTarget,
  state: ShardState,
  key: ByteString,
  { current, next, version, isExpired = false, storeKey }: Replacement,
): void {
  assert(version === state.version + 1, "a shard's versions have no gaps", target.shard)
  assert(
    next === null || next.version === version,
    'a value has the version of its write',
    target.shard,
  )
  if (isStrict) assert((current?.version ?? 0) < version, "a key's version rises", target.shard)
  store(target, key, next, storeKey)
  updateTtlIndex(target, key, current?.dueAt ?? 0, next?.dueAt ?? 0)
  countChange(state, key, current?.size ?? null, next?.size ?? null)
  const { exactKeys } = target.applied.rules
  chooseCounting(state, exactKeys, fresh => countAll(fresh, target))
  target.recent?.add({ shard: target.shard, key, version, next, isExpired })
  state.version = version
}

/** Writes without reading the old value. A stale TTL index entry is dropped when it falls due. */
export function putBlindly(
  target: WriteTarget,
  state: ShardState,
  key: ByteString,
  next: Versioned,
): void {
  const { version } = next
  assert(version === state.version + 1, 'a blind put takes the next version', target.shard)
  assert(
    state.counting === 'sample',
    'a shard that is counted exactly reads what it replaces',
    target.shard,
  )
  assert(next.dueAt === 0, 'a blind put needs no entry in the TTL index', target.shard)
  store(target, key, next)
  target.recent?.add({ shard: target.shard, key, version, next, isExpired: false })
  state.version = version
}

/** Changes only the expiry. The value and version stay, so watches are not notified. */
export function setExpiry(
  target: WriteTarget,
  key: ByteString,
  current: Versioned,
  dueAt: number,
): void {
  const next = withExpiry(current, dueAt)
  store(target, key, next)
  target.recent?.journal?.onTouch(target.shard, key, next)
  updateTtlIndex(target, key, current.dueAt, dueAt)
}

function withExpiry({ version, source, start, end }: Versioned, dueAt: number): Versioned {
  return new Versioned(version, source, start, end, dueAt)
}

function store(
  { shard, transaction, changed }: WriteTarget,
  key: ByteString,
  next: Versioned | null,
  at = dataKey(shard, key),
) {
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
  const scan = new ValueScan(transaction, false)
  for (const [key, value] of scan.range(prefixRange(prefix))) {
    countChange(fresh, key.slice(prefix.length), null, scan.load(key, value).size)
  }
}

/** An operation, and the location of its operand. */
type WriteContent = Pick<LoggedWrite, 'op' | 'source' | 'start' | 'end' | 'keepsTtl'>

export function isMet(condition: Condition, current: Pick<Versioned, 'version'> | null): boolean {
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

/** Whether the operation needs the bytes of the value that it replaces. */
export function usesValue(op: WriteContent['op'] | undefined): boolean {
  return op !== undefined && op !== 'put' && op !== 'delete'
}

/** The key's value after the write; null: the key is deleted. A put's value is not copied. */
export function valueAfter(
  write: WriteContent,
  version: number,
  current: Versioned | null,
  dueAt: number,
): Versioned | null | 'notNumber' {
  const { op, source, start, end } = write
  if (op === 'touch') return current === null ? null : withExpiry(current, dueAt)
  if (op === 'delete') return null
  // An add keeps the counter's expiry: its TTL applies only if the key has none.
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
export function roundsValue(op: WriteContent['op'], current: Versioned | null): boolean {
  if (op !== 'add' || current === null) return false
  return !Number.isSafeInteger(Number(Buffer.from(current.value).toString('latin1')))
}

/** The result of an operation that derives the new value from the previous one. */
function computeValue(
  op: Exclude<WriteContent['op'], 'put' | 'delete' | 'touch'>,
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

/**
 * The sum of two decimal integers, where an empty `previous` counts as 0. Returns null if
 * `previous` is not an integer, or the sum is not a safe integer.
 */
export function addedTo(previous: Uint8Array, operand: Uint8Array): number | null {
  const text = Buffer.from(previous).toString('latin1') || '0'
  const sum = Number(text) + Number(Buffer.from(operand).toString('latin1'))
  return NUMBER.test(text) && Number.isSafeInteger(sum) ? sum : null
}
