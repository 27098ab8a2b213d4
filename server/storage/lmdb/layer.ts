// A layer holds changes to the store that are not yet flushed. Nearly all reads are of single keys,
// so the changes are kept in a hash map. A sorted copy is built only for repeated range scans, such
// as the pages of a key listing.

import type { ByteString } from '../../base/bytes.ts'
import type { StoreRange, StoreValue } from '../../base/store.ts'

/** A key's new value, or null if it was deleted. */
export type LayerValue = StoreValue | null
export type LayerEntry = readonly [ByteString, LayerValue]

/**
 * Up to this many consecutive range scans filter the whole map. Beyond that, sorting is cheaper.
 */
const SCANS_MAX = 8
/** Sorting a layer costs about as much as filtering it this many times. */
const FILTERS_PER_SORT = 32
/** A scan filters the keys that changed since the last sort, until they exceed this share of all. */
const UNSORTED_SHARE_MAX = 1 / 32
/** The approximate memory of an entry, without its key and value. */
const ENTRY_BYTES = 100
const SMALL_BYTES = 128

export class Layer {
  /**
   * The layer's estimated memory. If a value is a view on a larger buffer, the whole buffer counts.
   */
  bytes = 0
  /** The total bytes by which values exceed `SMALL_BYTES`. It triggers a flush for large values. */
  bulkBytes = 0
  private lastSource: Uint8Array | null = null
  private readonly changes: Map<ByteString, LayerValue>
  /** All entries in key order, as of the last sort. */
  private sorted: readonly LayerEntry[] | null = null
  /**
   * The keys changed since the last sort. They are merged in, because sorting everything for each
   * page of a listing would block for 10 ms.
   */
  private changedSince: ByteString[] = []
  /** The range scans since the last change. */
  private scans = 0
  /** The entries that scans have filtered. A keyspace's watchers scan between any two changes. */
  private filtered = 0

  constructor(entries: Iterable<LayerEntry> = []) {
    this.changes = new Map(entries)
  }

  /** The number of changed keys. */
  get size(): number {
    return this.changes.size
  }

  get isEmpty(): boolean {
    return this.changes.size === 0
  }

  /** The key's new value, null if it was deleted, or undefined if this layer has not changed it. */
  get(key: ByteString): LayerValue | undefined {
    return this.changes.get(key)
  }

  /** Records a change. Returns the key's previous entry, for `restore`. */
  set(key: ByteString, value: LayerValue): LayerValue | undefined {
    const before = this.changes.get(key)
    this.changes.set(key, value)
    this.bytes += sizeOf(key, value) - (before === undefined ? 0 : sizeOf(key, before))
    this.bulkBytes += bulkOf(value) - bulkOf(before)
    if (value !== null && !(value instanceof Uint8Array)) this.countSource(value.source)
    if (this.sorted !== null && this.changedSince.push(key) > this.size) this.forgetOrder()
    this.scans = 0
    return before
  }

  private forgetOrder(): void {
    this.sorted = null
    this.changedSince = []
    this.filtered = 0
  }

  /**
   * Adds the size of the buffer that a value is a view on. Values from one buffer are put
   * consecutively, so comparing with the last buffer counts each only once.
   */
  private countSource(source: Uint8Array): void {
    if (source === this.lastSource) return
    this.lastSource = source
    this.bytes += source.length
  }

  /** Undoes a `set`. Several must be undone in reverse order. */
  restore(key: ByteString, before: LayerValue | undefined): void {
    if (before !== undefined) {
      this.set(key, before)
      return
    }
    this.bytes -= sizeOf(key, this.changes.get(key) ?? null)
    this.bulkBytes -= bulkOf(this.changes.get(key))
    this.changes.delete(key)
    this.forgetOrder()
  }

  /** All changes, in no order; the layer must not change meanwhile. */
  entries(): Iterable<LayerEntry> {
    return this.changes
  }

  /** A sorted copy of the changes within the range. */
  within({ from, to }: StoreRange): readonly LayerEntry[] {
    this.scans += 1
    if (this.isWorthSorting) this.sort()
    if (this.sorted !== null) {
      const older = this.sorted.slice(lowerBound(this.sorted, from), lowerBound(this.sorted, to))
      const newer = this.changedSince.filter(key => key >= from && key < to)
      return newer.length === 0 ? older : overlaid(older, this.entriesOf(newer))
    }
    this.filtered += this.size
    const found: LayerEntry[] = []
    for (const key of this.changes.keys()) {
      if (key >= from && key < to) found.push([key, this.changes.get(key) ?? null])
    }
    return found.sort(byKey)
  }

  private get isWorthSorting(): boolean {
    if (this.sorted !== null) return this.changedSince.length > UNSORTED_SHARE_MAX * this.size
    return this.scans > SCANS_MAX || this.filtered > FILTERS_PER_SORT * this.size
  }

  /** The entries of these keys, in order and each once. */
  private entriesOf(keys: readonly ByteString[]): readonly LayerEntry[] {
    return [...new Set(keys)].sort().map(key => [key, this.changes.get(key) ?? null])
  }

  /** Builds or updates the sorted copy, which all later range scans use. */
  sort(): this {
    this.sorted ??= [...this.changes].sort(byKey)
    if (this.changedSince.length === 0) return this
    this.sorted = overlaid(this.sorted, this.entriesOf(this.changedSince))
    this.changedSince = []
    return this
  }

  /** A copy for a snapshot. Its byte counts are zero. */
  copy(): Layer {
    return new Layer(this.changes)
  }
}

/** Merges two sorted arrays. For a key in both, the newer entry wins. */
function overlaid(older: readonly LayerEntry[], newer: readonly LayerEntry[]): LayerEntry[] {
  const all: LayerEntry[] = []
  let next = 0
  const copyUpTo = (end: number): void => {
    for (const entry of older.slice(next, end)) all.push(entry)
  }
  for (const entry of newer) {
    const index = lowerBound(older, entry[0])
    copyUpTo(index)
    all.push(entry)
    next = older[index]?.[0] === entry[0] ? index + 1 : index
  }
  copyUpTo(older.length)
  return all
}

/** The index of the first entry at or after `key`. */
function lowerBound(sorted: readonly LayerEntry[], key: ByteString): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const found = sorted[middle]
    if (found !== undefined && found[0] < key) low = middle + 1
    else high = middle
  }
  return low
}

function byKey(left: LayerEntry, right: LayerEntry): number {
  return left[0] < right[0] ? -1 : left[0] > right[0] ? 1 : 0
}

function bulkOf(value: LayerValue | undefined): number {
  return Math.max(0, (value?.length ?? 0) - SMALL_BYTES)
}

function sizeOf(key: ByteString, value: LayerValue): number {
  return ENTRY_BYTES + key.length + (value instanceof Uint8Array ? value.length : 0)
}
