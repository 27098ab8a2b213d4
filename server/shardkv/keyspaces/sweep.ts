// Deletes compacted history, a slice at a time.

import { assert } from '../../base/assert.ts'
import { type Budget, sliceBudget } from './budget.ts'
import type { Position } from './calls.ts'
import type { Editor } from './editor.ts'
import { indexOf } from './history.ts'
import { DELETED_KEY_BYTES } from './long-history.ts'
import {
  CHANGE,
  type ChangeRow,
  changeForm,
  INDEX,
  indexSize,
  positionIn,
  positionKey,
} from './rows.ts'

/** A change, and the size of its row's value. */
type Found = { readonly position: Position; readonly size: number; readonly change: ChangeRow }

/** The cost of examining a change, and of deleting what it has replaced. */
export const SWEEP_COST = 3

/**
 * Goes on with the sweep, or begins one up to revision `target`. Each change deletes the one that it
 * replaced. The changes of the last revision stay, deletions too, since a watch may begin there. The
 * next sweep therefore examines that revision again.
 */
export function sweep({ rows, header, rules }: Editor, target: number, budget: Budget): void {
  const to = Math.min(target, header.compacted)
  if (header.sweepAt === null && to > header.sweptTo) {
    header.sweepAt = { revision: header.sweptTo, sub: 0 }
    header.sweptTo = to
  }
  const { sweepAt, sweptTo } = header
  if (sweepAt === null) return
  assert(sweptTo <= header.revision, 'only issued revisions are swept')
  const span = { from: positionKey(sweepAt), to: positionKey({ revision: sweptTo + 1, sub: 0 }) }
  const found: Found[] = []
  header.sweepAt = null
  for (const row = rows.cursor(CHANGE, span); row.next();) {
    const position = positionIn(row.name)
    if (budget.isSpent) {
      header.sweepAt = position
      break
    }
    budget.chargePassed(SWEEP_COST, row.size)
    found.push({ position, size: row.size, change: row.read(changeForm) })
  }
  // A small change, such as a deletion, may have replaced a large one.
  const freed = sliceBudget(rules)
  const { growth } = rows
  for (const { position, size, change } of found) {
    const { previous, version, key } = change
    if (freed.isSpent) {
      header.sweepAt = position
      break
    }
    if (previous !== null && previous.revision < sweptTo)
      freed.chargePassed(0, rows.delete(CHANGE + positionKey(previous)))
    if (version > 0 || position.revision === sweptTo) continue
    rows.overwrite(CHANGE + positionKey(position), size, null)
    const index = indexOf(rows, key)
    if (index?.position.revision !== position.revision || index.position.sub !== position.sub)
      continue
    rows.overwrite(INDEX + key, indexSize(index), null)
    if (header.history) header.history.bytes -= DELETED_KEY_BYTES
  }
  if (header.history) header.history.bytes += rows.growth - growth
  budget.charge(freed.spent)
}
