// Lets the watchers of a few quiet keys skip the history of the others. Once a page of changes has
// none of theirs, their index rows tell which revision has the next. If they are very few, that is
// asked after the page's first changes too.

import { Budget, sliceBudget } from './budget.ts'
import { type ChangesCall, overlap, type Position, type Span } from './calls.ts'
import type { View } from './editor.ts'
import { changesFrom } from './history.ts'
import type { Result } from './results.ts'
import { INDEX, indexHeadForm } from './rows.ts'

/** The index rows that are examined in the middle of a page. */
const FEW_ROWS = 16

export function readChanges(view: View, call: ChangesCall, total: Budget): Result {
  const { header, rules } = view
  const nextChange = (from: number, budget: Budget): number => {
    const revision = nextChangeOf(view, call, from, budget)
    total.charge(budget.spent)
    return revision
  }
  const isQuietFrom = (from: number): boolean =>
    nextChange(from, new Budget(FEW_ROWS)) > header.revision
  const page = changesFrom(view, call, total, isQuietFrom)
  if (page.type !== 'changes' || page.changes.length > 0 || page.next.revision > header.revision)
    return page
  const revision = nextChange(page.next.revision, sliceBudget(rules))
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
