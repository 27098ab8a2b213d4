// Reads the keys as of one revision in the order of their changes, which is that of etcd's file. No
// write and no sweep up to that revision alters the result, so a front can read it twice.
//
// All changes of the revision itself are included, also deletions, since a watch may begin there.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { type Budget, SCAN_COST } from './budget.ts'
import type { Position, SnapshotCall } from './calls.ts'
import { ChangeCursor } from './change-cursor.ts'
import type { View } from './editor.ts'
import { failed, revisionFailure } from './header.ts'
import { entryOf, lastChangeAt } from './history.ts'
import type { Entry, Result } from './results.ts'
import { isSamePosition, NO_VALUE } from './rows.ts'

export function snapshotPage({ rows, header }: View, call: SnapshotCall, budget: Budget): Result {
  const { revision, start, hasValues } = call
  const failure = revisionFailure(header, revision, header.sweptTo)
  if (failure !== null) return failed(header, failure)
  const entries: Entry[] = []
  const sizes: number[] = []
  const page = { type: 'snapshot', entries, sizes } as const
  // Most of a history belongs to a few keys.
  const lastChanges = new Map<ByteString, Position | null>()
  let { hop } = call
  for (const cursor = new ChangeCursor(rows, start, revision); cursor.next(); hop = null) {
    const { position, change } = cursor
    const { key, value } = change
    if (budget.isSpent) return { ...page, next: position, hop }
    assert(position.revision <= revision, 'a snapshot has no later change')
    let isWanted = position.revision === revision
    if (!isWanted && change.version > 0) {
      const known = lastChanges.get(key)
      const last = known === undefined ? lastChangeAt(rows, key, { revision, hop }, budget) : known
      if (last !== null && last.revision > revision) return { ...page, next: position, hop: last }
      isWanted = isSamePosition(position, last)
      if (!isWanted) lastChanges.set(key, last)
    }
    if (isWanted && hasValues) budget.charge(1, cursor.size)
    else budget.chargePassed(cursor.isListed ? SCAN_COST : 1, cursor.size)
    if (!isWanted) continue
    entries.push(entryOf(key, hasValues ? value : NO_VALUE, change, position.revision))
    sizes.push(value.length)
  }
  return { ...page, next: null, hop: null }
}
