// What holds of a shard's record, of its changes, and of the data that it counts. Checked only with
// strict assertions: records come from the store, where any release may have written them.

import { assert } from '../base/assert.ts'
import type { StoreReader } from '../base/store.ts'
import {
  decodeVersioned,
  isData,
  isTransactionEntry,
  relativeDueKey,
  relativeKey,
  shardPrefix,
  shardRangeAfter,
} from './layout.ts'
import { isMoving, isWhole, type Phase, type ShardState } from './shard.ts'
import type { GroupState } from './state.ts'

/** The phases that may follow each phase, including those after a cancellation or a rebuild. */
const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  absent: ['awaited', 'serving'],
  awaited: ['serving', 'clearing', 'absent', 'releasing', 'kept'],
  serving: ['copying', 'leaving', 'kept'],
  copying: ['leaving', 'serving', 'kept'],
  leaving: ['releasing', 'serving', 'kept'],
  releasing: ['absent', 'kept', 'clearing'],
  clearing: ['awaited', 'releasing', 'kept'],
  kept: ['clearing'],
}

export function assertTransition(shard: number, before: ShardState, after: ShardState): void {
  const isAllowed = after.phase === before.phase || NEXT_PHASES[before.phase].includes(after.phase)
  assert(isAllowed, 'a shard passes through its phases in order', shard)
  assert(after.installed >= before.installed, 'an installation is never forgotten', shard)
  if (after.phase === 'copying') {
    assert(after.gid !== 0 && after.copy > 0, 'a copy has a destination and a number', shard)
  }
  if (!isWhole(after)) return
  assert(after.cursor === '', 'a whole shard awaits no chunk', shard)
  if (!isWhole(before)) return
  assert(after.version >= before.version, "a shard's version never falls", shard)
  assert(after.keys === before.keys, 'a change of phase keeps the keys', shard)
  const keepsLocks = after.transactionEntries === before.transactionEntries
  assert(keepsLocks, 'a change of phase keeps locks and decisions', shard)
  assert(after.timeOffset === before.timeOffset, 'a shard keeps its clock while it is here', shard)
}

/** Checks a record against the group's indexes. */
export function assertRecord(state: GroupState, shard: number): void {
  const record = state.shard(shard)
  assert(state.moving.has(shard) === isMoving(record), 'moving shards are indexed', shard)
  const hasEntries = record.transactionEntries > 0
  assert(state.inTransactions.has(shard) === hasEntries, 'shards with locks are indexed', shard)
  const isSuspended = record.isSuspended && isWhole(record)
  assert(state.suspended.has(shard) === isSuspended, 'suspended shards are indexed', shard)
  if (!isWhole(record)) return
  assert(record.version >= state.recovery.epoch, 'versions lie above the floor', shard)
  assert(record.gid !== state.gid, 'no shard is handed to its own group', shard)
  assert(record.sampledKeys <= record.keys, 'the sample is a part of the shard', shard)
}

/** Scans a shard, if it is whole, and checks its data against its record. */
export function assertContents(state: GroupState, shard: number, store: StoreReader): void {
  const record = state.shard(shard)
  if (!isWhole(record)) return
  let keys = 0
  let transactionEntries = 0
  for (const [at, value] of store.range(shardRangeAfter(shard, ''))) {
    const relative = relativeKey(at)
    if (isTransactionEntry(relative)) transactionEntries += 1
    if (!isData(relative)) continue
    keys += 1
    const { version, dueAt } = decodeVersioned(value)
    assert(version <= record.version, "no key is ahead of its shard's version", shard)
    if (dueAt === 0) continue
    const indexed = store.get(shardPrefix(shard) + relativeDueKey(dueAt, relative.slice(1)))
    assert(indexed !== undefined, 'a key that expires is in the TTL index', shard)
  }
  assert(record.counting === 'sample' || keys === record.keys, 'keys are counted exactly', shard)
  const areCounted = transactionEntries === record.transactionEntries
  assert(areCounted, 'locks and decisions are counted exactly', shard)
}
