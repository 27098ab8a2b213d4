// Decides a transaction's comparisons. One step does so unless their spans have too many keys, live or
// deleted. Like a long read they then go on in further calls, and the front carries their progress.
//
// No writer waits meanwhile. Each call first examines the keys that have changed since the last, so
// the call that finishes knows the results as of its own revision, and runs the transaction there.

import { assert, unreachable } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { Budget } from './budget.ts'
import {
  type Compare,
  isInSpan,
  type Position,
  type Progress,
  type Search,
  type Span,
  scanOf,
  spanOfKey,
  type Txn,
} from './calls.ts'
import { ChangeCursor } from './change-cursor.ts'
import type { View } from './editor.ts'
import { scanAt } from './history.ts'
import type { Entry } from './results.ts'
import { NO_VALUE } from './rows.ts'

/** What a search looks for: a key that fails the comparison, or with `isAny` any key of its span. */
type Goal = { readonly compare: Compare; readonly isAny: boolean }

const ABSENT = { createRevision: 0, modRevision: 0, version: 0, lease: 0n, value: NO_VALUE }
/** Testing a key against this many spans costs as much as reading a row. */
const SPANS_PER_COST = 32

/** Null if the budget does not suffice. */
export function holdsAtOnce(
  { rows, header }: View,
  compare: Compare,
  budget: Budget,
): boolean | null {
  budget.charge(1)
  if (budget.isSpent) return null
  const scan = { ...scanOf(compare), hasValues: compare.target === 'value' }
  const { entries } = scanAt(rows, scan, header.revision, budget)
  if (budget.isSpent) return null
  return entries.length === 0 ? holdsIfEmpty(compare) : entries.every(one => matches(compare, one))
}

/** The progress of comparisons that have not begun. */
export function noProgress({ header }: View): Progress {
  return { position: { revision: header.revision + 1, sub: 0 }, searches: [] }
}

/** One step of the comparisons that take several. */
export class Comparer {
  private readonly view: View
  private readonly budget: Budget
  /** A search's id is its index here. */
  private readonly goals: readonly Goal[]
  private readonly firstIds: ReadonlyMap<Compare, number>
  private readonly searches = new Map<number, Search>()
  /** The first change that is not examined yet; null if all are. */
  private readonly behind: Position | null = null

  constructor(view: View, txn: Txn, { position, searches }: Progress, budget: Budget) {
    this.view = view
    this.budget = budget
    const compares = comparesIn(txn)
    this.goals = compares.flatMap(compare => [false, true].map(isAny => ({ compare, isAny })))
    this.firstIds = new Map(compares.map((compare, index) => [compare, 2 * index]))
    const { revision, resumed, sweptTo } = view.header
    // Unless all changes since are known, the searches begin anew.
    if (position.revision <= resumed || position.revision < sweptTo) return
    if (position.revision > revision + 1) return
    for (const search of searches) this.searches.set(search.id, search)
    this.behind = this.catchUp(position)
  }

  get progress(): Progress {
    const position = this.behind ?? noProgress(this.view).position
    return { position, searches: [...this.searches.values()] }
  }

  /** Null if it takes another step. */
  holds(compare: Compare): boolean | null {
    const id = this.firstIds.get(compare)
    assert(id !== undefined, 'a comparison belongs to its transaction')
    const hasFailing = this.behind === null ? this.finds(id) : null
    if (hasFailing !== false) return hasFailing === null ? null : false
    return holdsIfEmpty(compare) || this.finds(id + 1)
  }

  private finds(id: number): boolean | null {
    const goal = this.goals[id]
    assert(goal !== undefined, 'each comparison has two goals')
    const search = this.searches.get(id) ?? { id, next: goal.compare.from, isFound: false }
    if (!search.isFound && search.next !== null) {
      if (this.budget.isSpent) return null
      const { found, next } = this.scan(
        goal,
        { from: search.next, to: goal.compare.to },
        this.budget,
      )
      this.searches.set(id, Object.assign(search, { next: found ?? next, isFound: found !== null }))
    }
    return search.isFound || (search.next === null ? false : null)
  }

  /** Returns the first change that the budget has left unexamined. */
  private catchUp(start: Position): Position | null {
    const { rows, header } = this.view
    for (const cursor = new ChangeCursor(rows, start, header.revision); cursor.next();) {
      if (this.budget.isSpent) return cursor.position
      this.budget.chargePassed(1 + Math.floor(this.searches.size / SPANS_PER_COST), cursor.size)
      for (const search of this.searches.values()) this.examine(search, cursor.change.key)
    }
    return null
  }

  private examine(search: Search, key: ByteString): void {
    const goal = this.goals[search.id]
    const isPassed = search.next === null || key <= search.next
    if (goal === undefined || !isPassed || !isInSpan(key, goal.compare)) return
    const budget = new Budget(Number.POSITIVE_INFINITY)
    const isFound = this.scan(goal, spanOfKey(key), budget).found !== null
    this.budget.charge(budget.spent)
    if (isFound || key === search.next) Object.assign(search, { next: key, isFound })
  }

  /** The first key of one page that meets the goal, and where the next page begins. */
  private scan(
    { compare, isAny }: Goal,
    span: Span,
    budget: Budget,
  ): { readonly found: ByteString | null; readonly next: ByteString | null } {
    const { rows, header } = this.view
    const options = isAny
      ? { take: 1, counts: false, hasValues: false }
      : { hasValues: compare.target === 'value' }
    budget.charge(1)
    const { entries, next } = scanAt(rows, { ...scanOf(span), ...options }, header.revision, budget)
    const found = entries.find(entry => isAny || !matches(compare, entry))
    return { found: found?.key ?? null, next: next?.key ?? null }
  }
}

/** Includes the comparisons of both branches, so each has one place whatever the others' results. */
function comparesIn({ compares, success, failure }: Txn): readonly Compare[] {
  const nested = [...success, ...failure].flatMap(op => (op.type === 'txn' ? comparesIn(op) : []))
  return [...compares, ...nested]
}

function holdsIfEmpty(compare: Compare): boolean {
  return compare.target !== 'value' && matches(compare, ABSENT)
}

function matches(compare: Compare, entry: Omit<Entry, 'key'>): boolean {
  const order = orderOf(compare, entry)
  switch (compare.relation) {
    case 'equal':
      return order === 0
    case 'unequal':
      return order !== 0
    case 'greater':
      return order > 0
    case 'less':
      return order < 0
    case 'any':
      return true
    default:
      return unreachable(compare.relation)
  }
}

function orderOf({ target, number, value }: Compare, entry: Omit<Entry, 'key'>): number {
  if (target === 'value') return Buffer.compare(entry.value, value)
  const { version, createRevision: create, modRevision: mod, lease } = entry
  const own = { version, create, mod, lease }[target]
  return Number(own > number) - Number(own < number)
}
