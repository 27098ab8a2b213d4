// Merges the lists of several archives into pages. An archive's own cursor names its files, so the
// merged cursor holds the last row's sort key and id, which any archive can continue from.

import type { Found } from '../client.ts'
import { cursorText, parseCursor } from '../cursor.ts'

export type ListQuery = {
  readonly limit?: number | undefined
  readonly before?: string | undefined
  readonly order?: 'newest' | 'slowest' | undefined
}

export type Paging = { readonly next: string | null; readonly isPartial: boolean }
export type Rows<Row> = Paging & { readonly rows: Row[] }
type Times = { readonly startMicros: number; readonly durationMicros: number }
export type Placing<Row> = (row: Row) => Times & { readonly id: string }

/** Lists run by falling key, then by rising id. */
type Place = { readonly key: number; readonly id: string }

/** All of one archive's rows whose key is above `horizon`, which is −1 at the end of its list. */
type Part<Row> = {
  readonly placed: readonly (Place & { readonly row: Row })[]
  readonly horizon: number
  readonly isPartial: boolean
}

export const CURSOR_JOINT = '~'
/** As in archive-query.ts. */
const [LIMIT_DEFAULT, LIMIT_MAX] = [100, 1_000]
/** The most requests to one archive for one page. Several are needed only if keys are equal. */
const REQUESTS_MAX = 8

export class MergedList<Row> {
  private readonly query: ListQuery
  private readonly placing: Placing<Row>
  private readonly limit: number
  private readonly after: Place | null

  constructor(query: ListQuery, placing: Placing<Row>) {
    this.query = query
    this.placing = placing
    this.limit = query.limit ?? LIMIT_DEFAULT
    const [cursor = '', id = ''] = query.before?.split(CURSOR_JOINT) ?? []
    const position = parseCursor(cursor)
    this.after = position && { key: this.keyOf(position), id }
  }

  /** Reads one archive's part of the page. The archive refuses a bad limit or cursor. */
  async read(fetch: (query: ListQuery) => Promise<Found<Rows<Row>>>): Promise<Found<Part<Row>>> {
    const { after } = this
    const placed: Part<Row>['placed'][number][] = []
    let before = after === null ? this.query.before : cursorAt(after.key + 1)
    // The previous page's last row comes again, and one more row shows that no equal key follows.
    let limit = this.limit > 0 && this.limit <= LIMIT_MAX - 2 ? this.limit + 2 : this.limit
    for (let requests = 1; ; requests++) {
      const found = await fetch({ ...this.query, before, limit })
      if (found.type !== 'found') return found
      const { rows, next, isPartial } = found.value
      for (const row of rows) {
        const times = this.placing(row)
        const one = { key: this.keyOf(times), id: times.id, row }
        if (after === null || inOrder(after, one) < 0) placed.push(one)
      }
      const end = parseCursor(next ?? '')
      const horizon = end === null ? -1 : this.keyOf(end)
      const isFull = placed.filter(({ key }) => key > horizon).length >= this.limit
      const isOutOfTime = rows.length < limit && horizon !== after?.key
      if (next === null || isFull || isOutOfTime)
        return { type: 'found', value: { placed, horizon, isPartial } }
      if (requests === REQUESTS_MAX)
        return { type: 'found', value: { placed, horizon: horizon - 1, isPartial: true } }
      before = next
      limit = Math.min(LIMIT_MAX, 4 * limit)
    }
  }

  merge(parts: readonly Part<Row>[]): Rows<Row> {
    const horizon = Math.max(...parts.map(part => part.horizon))
    const known = parts.flatMap(({ placed }) => placed).filter(({ key }) => key > horizon)
    const all = uniqueBy(known.sort(inOrder), ({ id }) => id)
    const rest = horizon < 0 ? undefined : { key: horizon, id: '' }
    const end = all.length > this.limit ? all[this.limit - 1] : rest
    return {
      rows: all.slice(0, this.limit).map(({ row }) => row),
      next: end === undefined ? null : cursorAt(end.key) + CURSOR_JOINT + end.id,
      isPartial: parts.some(({ isPartial }) => isPartial),
    }
  }

  private keyOf({ startMicros, durationMicros }: Times): number {
    return this.query.order === 'slowest' ? durationMicros : startMicros
  }
}

/** Keeps the first item with each id. */
export function uniqueBy<Item>(items: readonly Item[], idOf: (item: Item) => string): Item[] {
  const ids = new Set<string>()
  return items.filter(item => !ids.has(idOf(item)) && ids.add(idOf(item)))
}

/** An archive continues from this cursor with the rows whose key is lower. */
function cursorAt(key: number): string {
  return cursorText({ segment: 0, id: 0, startMicros: key, durationMicros: key })
}

function inOrder(one: Place, other: Place): number {
  return other.key - one.key || Number(one.id > other.id) - Number(one.id < other.id)
}
