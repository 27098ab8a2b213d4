// Finds the keys of a range among those of a layer (layer.ts), which keeps getting new ones. New keys
// are filtered until that has cost as much as sorting them. They then become a sorted list, and lists
// of similar length are merged. So a rare scan sorts nothing, and frequent scans sort each key once.

import type { ByteString } from '../../base/bytes.ts'
import type { StoreRange } from '../../base/store.ts'

/** The keys with the indexes `[start, end)` of a sorted list that never changes. */
export type KeySlice = {
  readonly keys: readonly ByteString[]
  readonly start: number
  readonly end: number
}

/** Sorting keys costs about as much as filtering them this many times. */
const FILTERS_PER_SORT = 12
/** Each sorted list is at least this many times as long as the next. */
const GROWTH = 4

export class KeyOrder {
  /** The longest first. No key is in two lists, or also in `unsorted`. */
  private readonly lists: (readonly ByteString[])[] = []
  private unsorted: ByteString[]
  /** The keys that scans have filtered since the last sort. */
  private filtered = 0

  constructor(keys: ByteString[]) {
    this.unsorted = keys
  }

  /** The key must be new. */
  add(key: ByteString): void {
    this.unsorted.push(key)
  }

  /** Slices that together have each key of the range once. None is empty. */
  within({ from, to }: StoreRange): readonly KeySlice[] {
    if (this.filtered > FILTERS_PER_SORT * this.unsorted.length) this.sort()
    const found = this.unsorted.filter(key => key >= from && key < to).sort()
    this.filtered += this.unsorted.length + FILTERS_PER_SORT * found.length
    const slices = this.lists.map(keys => ({
      keys,
      start: lowerBound(keys, from),
      end: lowerBound(keys, to),
    }))
    slices.push({ keys: found, start: 0, end: found.length })
    return slices.filter(({ start, end }) => start < end)
  }

  private sort(): void {
    const { lists } = this
    let keys = this.unsorted
    while (lists.length > 0 && (lists.at(-1)?.length ?? 0) < GROWTH * keys.length)
      keys = (lists.pop() ?? []).concat(keys)
    // V8's sort finds the parts that are in order already, and only merges those.
    lists.push(keys.sort())
    this.unsorted = []
    this.filtered = 0
  }
}

/** The index of the first key at or after `key`. */
function lowerBound(sorted: readonly ByteString[], key: ByteString): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle] ?? '') < key) low = middle + 1
    else high = middle
  }
  return low
}
