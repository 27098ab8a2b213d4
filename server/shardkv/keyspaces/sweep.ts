// Deletes compacted history, a slice at a time.

import { assert } from '../../base/assert.ts'
import { type Budget, sliceBudget } from './budget.ts'
import { ChangeCursor } from './change-cursor.ts'
import type { Editor } from './editor.ts'
import { indexOf } from './history.ts'
import { DELETED_KEY_BYTES } from './long-history.ts'
import { attached, CHANGE, INDEX, indexSize, isSamePosition, positionKey } from './rows.ts'

type Found = Pick<ChangeCursor, 'position' | 'change' | 'isListed' | 'following' | 'rowSize'>

/** The cost of examining a change, and of deleting what it has replaced. */
export const SWEEP_COST = 3

/**
 * Goes on with the sweep, or begins one up to revision `target`. Each change deletes the one that it
 * replaced. The changes of the last revision stay, deletions too, since a watch may begin there. The
 * next sweep therefore examines that revision again.
 */
export function sweep(editor: Editor, target: number, budget: Budget): void {
  const { rows, header, rules } = editor
  const to = Math.min(target, header.compacted)
  if (header.sweepAt === null && to > header.sweptTo) {
    header.sweepAt = { revision: header.sweptTo, sub: 0 }
    header.sweptTo = to
  }
  const { sweepAt, sweptTo } = header
  if (sweepAt === null) return
  assert(sweptTo <= header.revision, 'only issued revisions are swept')
  const found: Found[] = []
  header.sweepAt = null
  for (const cursor = new ChangeCursor(rows, sweepAt, sweptTo); cursor.next();) {
    const { position, change, isListed, following, rowSize } = cursor
    if (budget.isSpent) {
      header.sweepAt = position
      break
    }
    budget.chargePassed(SWEEP_COST, cursor.size)
    found.push({ position, change, isListed, following, rowSize })
  }
  // A small change, such as a deletion, may have replaced a large one.
  const freed = sliceBudget(rules)
  const { growth } = rows
  for (const one of found) {
    if (freed.isSpent) {
      header.sweepAt = one.position
      break
    }
    freed.chargePassed(0, removeReplaced(editor, one, sweepAt.revision))
    if (one.change.version === 0 && one.position.revision < sweptTo) removeDeletion(editor, one)
  }
  if (header.history) header.history.bytes += rows.growth - growth
  budget.charge(freed.spent)
  if (header.sweepAt !== null) return
  const kept = rows.tombstones.filter(({ position }) => position.revision >= sweptTo)
  if (kept.length < rows.tombstones.length) rows.setTombstones(kept)
}

/** Returns the size of the removed value. The slice has begun in the revision `first`. */
function removeReplaced(
  { rows, header }: Editor,
  { position, change }: Found,
  first: number,
): number {
  const { previous, previousSize } = change
  if (previous === null || previous.revision >= header.sweptTo) return 0
  const row = CHANGE + positionKey(previous)
  // The last sweep may have examined that revision, and a restore may have left only some rows.
  const mayBeGone = position.revision === first || previous.revision <= header.resumed
  if (previousSize === undefined || mayBeGone) return rows.delete(row)
  rows.overwrite(row, previousSize, null)
  return previousSize
}

/** Removes the key from the index too, unless it has been put since. A list goes with its last key. */
function removeDeletion({ rows, header }: Editor, found: Found): void {
  const { position, change } = found
  const { key } = change
  if (found.following === 0) rows.overwrite(CHANGE + positionKey(position), found.rowSize, null)
  const index = indexOf(rows, key)
  if (
    index === null ||
    !isSamePosition(index.position, found.isListed ? change.previous : position)
  )
    return
  rows.overwrite(INDEX + key, indexSize(index), null)
  if (index.lease !== 0n) rows.delete(attached(index.lease) + key)
  if (header.history) header.history.bytes -= DELETED_KEY_BYTES
}
