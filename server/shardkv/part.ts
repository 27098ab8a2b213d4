// Computes the checksums by which a group's replicas compare their state, one part at a time
// (replica/compare.ts). A part covers the outcomes of writes, some shard records, and the next
// stretch of data. Sessions are left out, because each replica caches some of them outside the
// store.

import type { ByteString } from '../base/bytes.ts'
import { fnv1a, fnv1aBytes } from '../base/bytes.ts'
import { type Part, type PartAsked, partOf, type ScannedEntry } from '../base/part.ts'
import { prefixRange, type Store, type StoreRange } from '../base/store.ts'
import { isSession, relativeKey, SHARDS, shardOfStoreKey, shardPrefix } from './layout.ts'
import { encodeShard } from './shard.ts'
import type { GroupState } from './state.ts'

type Scanner = Pick<Store, 'cursor'>

/** With more shards than this, successive parts take turns at covering the records. */
const RECORDS_PER_PART = 512

export function partOfGroup(state: GroupState, store: Scanner, request: PartAsked): Part {
  const turns = Math.max(1, Math.ceil(state.shards.size / RECORDS_PER_PART))
  const seed = checksumOfRecords(state, request.turn % turns, turns)
  return { ...partOf(dataAfter(state, store, request.after), seed), turns }
}

/** A checksum of the records of the shards with `shard % of === turn`, in any order. */
function checksumOfRecords(
  { config, membersAhead, shards, outcomes }: GroupState,
  turn: number,
  of: number,
): number {
  let checksum = fnv1a(String(config?.num), outcomes.value)
  if (membersAhead !== null) checksum = fnv1a(String(membersAhead.num), checksum)
  for (const [shard, record] of shards) {
    if (shard % of !== turn) continue
    checksum = (checksum + fnv1aBytes(encodeShard(record), fnv1a(shardPrefix(shard)))) >>> 0
  }
  return checksum
}

function* dataAfter(state: GroupState, store: Scanner, after: ByteString): Generator<ScannedEntry> {
  for (const range of rangesAfter(state, after)) {
    let from: ByteString | null = range.from
    while (from !== null && from < range.to) from = yield* dataIn(store, { from, to: range.to })
  }
}

/**
 * The store ranges after `after`: one per shard, with empty shards merged into the next. Ranges are
 * kept small because the store sorts the unflushed changes of a whole requested range. Absent
 * shards are skipped, or this one step would pass over all their tombstones.
 */
function* rangesAfter({ config, shards }: GroupState, after: ByteString): Generator<StoreRange> {
  let from = after === '' ? SHARDS.from : `${after}\0`
  const first = after.length < shardPrefix(0).length ? 0 : shardOfStoreKey(after)
  for (let shard = first; shard < (config?.shards.length ?? 0); shard++) {
    const record = shards.get(shard)
    const isGone = record?.phase === 'absent'
    if (!isGone && (record?.keys ?? 0) === 0) continue
    yield { from, to: shardPrefix(isGone ? shard : shard + 1) }
    from = shardPrefix(shard + 1)
  }
  yield { from, to: SHARDS.to }
}

/**
 * Yields the range's entries up to the first session. Returns the key at which the next shard
 * begins, or null at the end of the range.
 */
function* dataIn(store: Scanner, range: StoreRange): Generator<ScannedEntry, ByteString | null> {
  for (const entry = store.cursor(range); entry.next();) {
    const { key } = entry
    if (isSession(relativeKey(key))) return prefixRange(key.slice(0, shardPrefix(0).length)).to
    yield entry
  }
  return null
}
