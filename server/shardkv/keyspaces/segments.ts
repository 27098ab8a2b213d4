// Lets a read skip the index rows that it would only pass: those of deleted keys, and those that it
// counts after its limit. Such a read leaves behind the number of live keys in each stretch of rows
// that it has passed (a *segment*), and later reads use those numbers in place of the rows.
//
// Only the leader has segments, and no logged command uses them. Writes do not know of them either:
// a read brings them up to date from the history, in which no revision is issued twice.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { Budget, SCAN_COST } from './budget.ts'
import type { Cursor, Position, Scan, Span } from './calls.ts'
import { ChangeCursor } from './change-cursor.ts'
import type { View } from './editor.ts'
import { type Pass, passOf, scanAt } from './history.ts'
import type { Entry, Page } from './results.ts'

/** Its `to` is never ''. */
type Segment = Span & {
  /** The live keys of the span, at each revision from `since` up to the last one that is applied. */
  keys: number
  since: number
  /** The keys created since the segment was scanned. Each may have added a row. */
  created: number
}

/** The segments of one keyspace. They cover about 8 million rows, and take 3 MB with usual keys. */
const SEGMENTS_MAX = 16_384
/** The total length of their bounds. */
const BOUND_BYTES_MAX = 4 * 1024 * 1024
/** Applying a change costs about as much as scanning this many rows. */
const ROWS_PER_CHANGE = 4

export class Segments {
  /** In the order of their keys. They do not overlap, but may leave gaps. */
  private list: Segment[] = []
  private boundBytes = 0
  /** The first change that is not applied to the segments. */
  private next: Position = { revision: 0, sub: 0 }

  /** Reads one page, with the same keys as `scanAt` would return and count. */
  scan(view: View, scan: Scan, revision: number, budget: Budget): Page {
    const { rows, rules } = view
    const first = scanAt(rows, scan, revision, budget, passOf(rules))
    if (first.next === null || budget.isSpent) return first
    const isCurrent = this.catchUp(view, budget)
    const end = scan.cursor?.end
    // A read amid a revision sees only a part of it.
    const seen = Math.min(revision, (end?.revision ?? Number.POSITIVE_INFINITY) - 1)
    const entries: Entry[] = [...first.entries]
    let { count } = first
    let next: Cursor | null = first.next
    while (next !== null && !budget.isSpent) {
      const rest: Scan = { ...scan, cursor: next, take: scan.take - entries.length }
      const page: Page = isCurrent
        ? this.step(view, rest, { revision, seen }, budget)
        : scanAt(rows, rest, revision, budget)
      for (const entry of page.entries) entries.push(entry)
      count += page.count
      next = page.next
    }
    return { revision, entries, count, next }
  }

  /** Skips or scans the segment at the scan's cursor, or scans a part of the gap there. */
  private step(
    { rows, rules }: View,
    scan: Scan,
    { revision, seen }: { readonly revision: number; readonly seen: number },
    budget: Budget,
  ): Page {
    assert(scan.cursor !== null, 'segments are used only after a first scan')
    const { key: from, end } = scan.cursor
    const index = this.indexAt(from)
    const segment = this.list[index]
    const isInside = segment !== undefined && segment.from <= from
    const bound = (isInside ? segment.to : segment?.from) ?? ''
    const isLast = bound === '' || (scan.to !== '' && scan.to <= bound)
    const after = isLast ? null : { key: bound, hop: null, ...(end && { end }) }
    budget.charge(SCAN_COST)
    if (isInside && segment.since <= seen) {
      const isCounted = scan.take === 0 && segment.from === from && !isLast
      if (isCounted || segment.keys === 0)
        return { revision, entries: [], count: segment.keys, next: after }
    }
    const pass: Pass = passOf(rules)
    const page = scanAt(rows, { ...scan, to: isLast ? scan.to : bound }, revision, budget, pass)
    if (!scan.counts && page.entries.length === scan.take && scan.take > 0) return page
    const next = page.next ?? after
    const isKnown = next !== null && !budget.isSpent && pass.newest <= seen
    if (!isInside && isKnown)
      this.add(index, { from, to: next.key, keys: page.count, since: pass.newest, created: 0 })
    return { ...page, next }
  }

  /** Applies the newer changes, for at most half of the budget. Returns whether it has applied all. */
  private catchUp({ rows, header, rules }: View, total: Budget): boolean {
    const { rowsMax } = passOf(rules)
    const end = { revision: header.revision + 1, sub: 0 }
    const { revision } = this.next
    const isBroken = revision <= header.resumed || revision < header.sweptTo
    const behind = end.revision - revision
    if (isBroken || behind < 0 || ROWS_PER_CHANGE * behind > rowsMax * this.list.length)
      this.clear()
    const budget = new Budget(total.left / 2)
    const isNeeded = this.list.length > 0 && behind > 0
    const cursor = isNeeded ? new ChangeCursor(rows, this.next, header.revision) : null
    this.next = end
    while (cursor?.next()) {
      const { position } = cursor
      if (budget.isSpent) {
        this.next = position
        break
      }
      budget.chargePassed(ROWS_PER_CHANGE * SCAN_COST, cursor.size)
      const { key, version } = cursor.change
      if (version <= 1) this.apply(key, version === 1 ? 1 : -1, position.revision, rowsMax)
    }
    total.charge(budget.spent)
    return this.next === end
  }

  /** Counts a key's creation or deletion. A segment that has grown too long is scanned anew. */
  private apply(key: ByteString, keys: 1 | -1, revision: number, rowsMax: number): void {
    const index = this.indexAt(key)
    const segment = this.list[index]
    if (segment === undefined || key < segment.from) return
    segment.keys += keys
    segment.since = revision
    if (keys < 0 || ++segment.created <= rowsMax) return
    this.list.splice(index, 1)
    this.boundBytes -= segment.to.length
  }

  private add(index: number, segment: Segment): void {
    assert(segment.from < segment.to, 'a segment is not empty')
    this.list.splice(index, 0, segment)
    this.boundBytes += segment.to.length
    if (this.list.length > SEGMENTS_MAX || this.boundBytes > BOUND_BYTES_MAX) this.clear()
  }

  private clear(): void {
    this.list = []
    this.boundBytes = 0
  }

  /** The index of the first segment that ends after `key`. */
  private indexAt(key: ByteString): number {
    let low = 0
    let high = this.list.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.list[middle]?.to ?? '') <= key) low = middle + 1
      else high = middle
    }
    return low
  }
}
