// A bounded set of records that numbers its changes, so that another dashboard can ask for those
// that it has not copied yet.

export type FeedPage<T> = {
  readonly records: readonly T[]
  /** The number of the last change that the page covers. */
  readonly position: number
  readonly hasMore: boolean
}

const PAGE_RECORDS = 2_000
/** An eviction sorts all records, so it frees this share of the bound at once. */
const EVICTED_SHARE = 0.02

export class Feed<T> {
  /** The records by id, least recently changed first. */
  private readonly byId = new Map<string, { readonly record: T; readonly position: number }>()
  private readonly countMax: number
  private readonly timeOf: (record: T) => number
  private position = 0
  private evictedUpTo = Number.NEGATIVE_INFINITY

  /** Beyond `countMax`, the records with the lowest `timeOf` are evicted. */
  constructor(countMax: number, timeOf: (record: T) => number) {
    this.countMax = countMax
    this.timeOf = timeOf
  }

  get hasEvicted(): boolean {
    return this.evictedUpTo > Number.NEGATIVE_INFINITY
  }

  get(id: string): T | undefined {
    return this.byId.get(id)?.record
  }

  /** All records, least recently changed first. */
  values(): T[] {
    return Array.from(this.byId.values(), ({ record }) => record)
  }

  set(id: string, record: T): void {
    this.position += 1
    this.byId.delete(id)
    this.byId.set(id, { record, position: this.position })
    if (this.byId.size > this.countMax) this.evict()
  }

  delete(id: string): void {
    this.byId.delete(id)
  }

  /** Whether a copy must be refused: two full feeds would exchange evicted records for ever. */
  isTooOld(record: T): boolean {
    return this.timeOf(record) <= this.evictedUpTo
  }

  after(position: number): FeedPage<T> {
    const all = position >= this.position ? [] : [...this.byId.values()]
    const changed = all.filter(entry => entry.position > position)
    const next = changed[PAGE_RECORDS]
    return {
      records: changed.slice(0, PAGE_RECORDS).map(({ record }) => record),
      position: next === undefined ? this.position : next.position - 1,
      hasMore: next !== undefined,
    }
  }

  private evict(): void {
    const oldest = Array.from(this.byId, ([id, { record }]) => ({ id, at: this.timeOf(record) }))
      .sort((one, other) => one.at - other.at)
      .slice(0, Math.ceil(this.countMax * EVICTED_SHARE))
    for (const { id, at } of oldest) {
      this.byId.delete(id)
      this.evictedUpTo = Math.max(this.evictedUpTo, at)
    }
  }
}
