// Finds the keys of a range among those of a layer (layer.ts), which keeps getting new ones. New keys
// are filtered until that has cost as much as sorting them. They then become a sorted list, and lists
// of similar length are merged. So a rare scan sorts nothing, and frequent scans sort each key once.
//
// A list has the indexes of its keys in the layer, so a scan finds their values without hashing.

import type { ByteString } from '../../base/bytes.ts'
import type { StoreRange } from '../../base/store.ts'

/** The part `[start, end)` of a list that is sorted by key, and never changes. */
export type KeySlice = {
  readonly indexes: readonly number[]
  readonly start: number
  readonly end: number
}

/** Sorting keys costs about as much as filtering them this many times. */
const FILTERS_PER_SORT = 12
/** A scan that finds more new keys than this is a long one, whose next page would sort them again. */
const FOUND_MAX = 1_000
/** Each sorted list is at least this many times as long as the next. */
const GROWTH = 4

export class KeyOrder {
  /** The layer's keys, to which it only appends. */
  private readonly keys: readonly ByteString[]
  /** The longest first. Together they have each index below `sorted` once. */
  private readonly lists: (readonly number[])[] = []
  private sorted = 0
  /** The keys that scans have filtered since the last sort. */
  private filtered = 0

  constructor(keys: readonly ByteString[]) {
    this.keys = keys
  }

  /** Slices that together have each key of the range once. None is empty. */
  within(range: StoreRange): readonly KeySlice[] {
    const found = this.unsortedIn(range)
    const unsorted = this.keys.length - this.sorted
    this.filtered += unsorted + FILTERS_PER_SORT * found.length
    const slices: KeySlice[] = []
    if (this.filtered > FILTERS_PER_SORT * unsorted || found.length > FOUND_MAX) this.sort()
    else if (found.length > 0)
      slices.push({ indexes: found.sort(this.compare), start: 0, end: found.length })
    for (const indexes of this.lists) {
      const start = this.lowerBound(indexes, range.from)
      const end = this.lowerBound(indexes, range.to)
      if (start < end) slices.push({ indexes, start, end })
    }
    return slices
  }

  private unsortedIn({ from, to }: StoreRange): number[] {
    const { keys } = this
    const found: number[] = []
    for (let index = this.sorted; index < keys.length; index++) {
      const key = keys[index] ?? ''
      if (key >= from && key < to) found.push(index)
    }
    return found
  }

  private sort(): void {
    const { lists } = this
    let indexes: number[] = []
    while (this.sorted < this.keys.length) indexes.push(this.sorted++)
    while (lists.length > 0 && (lists.at(-1)?.length ?? 0) < GROWTH * indexes.length)
      indexes = (lists.pop() ?? []).concat(indexes)
    // V8's sort finds the parts that are in order already, and only merges those.
    lists.push(indexes.sort(this.compare))
    this.filtered = 0
  }

  private readonly compare = (one: number, other: number): number =>
    (this.keys[one] ?? '') < (this.keys[other] ?? '') ? -1 : 1

  /** The place in the list of the first key at or after `key`. */
  private lowerBound(indexes: readonly number[], key: ByteString): number {
    let low = 0
    let high = indexes.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.keys[indexes[middle] ?? 0] ?? '') < key) low = middle + 1
      else high = middle
    }
    return low
  }
}
