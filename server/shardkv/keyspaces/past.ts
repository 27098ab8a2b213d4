// Reads one key's changes, newest first, for its history in `shardctl` and the dashboard.

import type { ByteString } from '../../base/bytes.ts'
import type { Budget } from './budget.ts'
import type { PastCall, Position } from './calls.ts'
import { ChangeCursor, findDeletion } from './change-cursor.ts'
import type { Header } from './header.ts'
import { entryOf, indexOf } from './history.ts'
import type { PastChange, Result } from './results.ts'
import {
  CHANGE,
  type ChangeRow,
  historyForm,
  isSamePosition,
  NO_VALUE,
  positionKey,
  type Rows,
} from './rows.ts'
import { deletionOf } from './tombstones.ts'

/** What finding a deletion in its tombstone's lists costs. */
const SEARCH_COST = 200

export function pastOf(rows: Rows, header: Header, call: PastCall, budget: Budget): Result {
  const { key, take, hasValues } = call
  const { loaded } = header
  const changes: PastChange[] = []
  let next = call.start ?? newestOf(rows, key, budget)
  while (next !== null && changes.length < take && (changes.length === 0 || !budget.isSpent)) {
    const { revision, sub } = next
    const found = find(rows, next)
    budget.charge(2, key.length + (found?.change.value.length ?? 0))
    if (found?.change.key !== key) return { type: 'past', changes, next: null }
    const { change, shardVersion } = found
    const entry = entryOf(key, hasValues ? change.value : NO_VALUE, change, revision)
    const load = loaded !== null && revision < loaded.revision ? loaded.purpose : null
    // The slices of an unfinished delete lie beyond the header's revision.
    if (revision <= header.revision) changes.push({ entry, sub, shardVersion, load })
    if (revision <= header.compacted) next = null
    else next = change.deletedAt ? listedAt(rows, change.deletedAt, key, budget) : change.previous
  }
  return { type: 'past', changes, next }
}

function newestOf(rows: Rows, key: ByteString, budget: Budget): Position | null {
  const index = indexOf(rows, key)
  const deletedAt = index && deletionOf(rows.tombstones, key, index)
  return deletedAt === null ? (index?.position ?? null) : listedAt(rows, deletedAt, key, budget)
}

/** The key's deletion by the tombstone at this position; null if that is swept. */
function listedAt(rows: Rows, at: Position, key: ByteString, budget: Budget): Position | null {
  const tombstone = rows.tombstones.find(({ position }) => isSamePosition(position, at))
  budget.charge(SEARCH_COST)
  return tombstone === undefined ? null : findDeletion(rows, tombstone, key)
}

/** The change, and the shard's version at which it was reported to the history of keys. */
function find(
  rows: Rows,
  position: Position,
): { readonly change: ChangeRow; readonly shardVersion: number } | null {
  const own = CHANGE + positionKey(position)
  const change = rows.get(own, historyForm)
  if (change !== null && !('keys' in change)) return { change, shardVersion: rows.versionOf(own) }
  const cursor = new ChangeCursor(rows, position, position.revision)
  if (!cursor.next() || !isSamePosition(cursor.position, position)) return null
  const { following } = cursor
  const row = CHANGE + positionKey({ ...position, sub: position.sub + following })
  return { change: cursor.change, shardVersion: rows.versionOf(row) - following }
}
