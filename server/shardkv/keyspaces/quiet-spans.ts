// Lets the watchers of a few quiet keys skip the history of the others. Once a page of changes has
// none of theirs, their index rows tell which revision has the next.

import { type Budget, sliceBudget } from './budget.ts'
import { type ChangesCall, overlap, type Position, type Span } from './calls.ts'
import type { View } from './editor.ts'
import { changesFrom } from './history.ts'
import type { Result } from './results.ts'
import { INDEX, indexHeadForm } from './rows.ts'

export function readChanges(view: View, call: ChangesCall, total: Budget): Result {
  const { rows, header, rules } = view
  const page = changesFrom(rows, header, call, total)
  if (page.type !== 'changes' || page.changes.length > 0 || page.next.revision > header.revision)
    return page
  const budget = sliceBudget(rules)
  const revision = nextChangeOf(view, call, page.next.revision, budget)
  total.charge(budget.spent)
  return revision > page.next.revision ? { ...page, next: { revision, sub: 0 } } : page
}

/**
 * No key of the span has a change from revision `from` up to the result. A sweep has left all those
 * changes, since the page before them was readable. Returns `from` if the span has too many keys.
 */
function nextChangeOf({ rows, header }: View, span: Span, from: number, budget: Budget): number {
  let next = header.revision + 1
  for (const tombstone of rows.tombstones) {
    const { revision } = tombstone.position
    if (revision >= from && overlap(tombstone, span)) next = Math.min(next, revision)
  }
  for (const row = rows.cursor(INDEX, span); next > from && row.next();) {
    let position: Position | null = row.read(indexHeadForm).position
    do {
      if (budget.isSpent) return from
      budget.charge(1, row.nameLength)
      if (position.revision < from) break
      next = Math.min(next, position.revision)
      position = rows.before(position, budget)?.previous ?? null
    } while (position !== null && position.revision >= from)
  }
  return next
}
