// The newest changes of a state, in memory until one disk transaction takes them. Nearly all that is
// asked of it is one key, so it has no order; that is made when somebody asks for many ranges, as
// each page of a list does.

import type { ByteString } from '../../base/bytes.ts'
import type { StoreRange, StoreValue } from '../../base/store.ts'

/** What a layer says of a key: its value, or null for deleted. */
export type LayerValue = StoreValue | null
export type LayerEntry = readonly [ByteString, LayerValue]

/** For so many ranges in a row all changes are looked at; for more, an order costs less. */
const SCANS_MAX = 8
/** An entry takes about so much beside its key and value. */
const ENTRY_BYTES = 100
const SMALL_BYTES = 128

export class Layer {
  /** Of keys, values, and what keeping them takes; all that values lie in counts to the end. */
  bytes = 0
  /** Of values that are not small, as they will be written. */
  bulkBytes = 0
  private lastSource: Uint8Array | null = null
  private readonly changes: Map<ByteString, LayerValue>
  /** All entries in order, as they were when somebody wanted them last, … */
  private sorted: readonly LayerEntry[] | null = null
  /** … and the keys that were changed since. To sort all for each page of a list would hold up others for 10 ms. */
  private changedSince: ByteString[] = []
  /** Ranges since the last change. */
  private scans = 0

  constructor(entries: Iterable<LayerEntry> = []) {
    this.changes = new Map(entries)
  }

  /** How many keys it says something of. */
  get size(): number {
    return this.changes.size
  }

  get isEmpty(): boolean {
    return this.changes.size === 0
  }

  /** Undefined: the layer says nothing of the key. */
  get(key: ByteString): LayerValue | undefined {
    return this.changes.get(key)
  }

  /** Returns what the layer said of the key before: to be given to `restore`. */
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
  }

  /** Values that lie in the same bytes are put one after another. */
  private countSource(source: Uint8Array): void {
    if (source === this.lastSource) return
    this.lastSource = source
    this.bytes += source.length
  }

  /** Takes back a `set`; of several the last one first. */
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

  /** Those of the range, in order, as they are now. */
  within({ from, to }: StoreRange): readonly LayerEntry[] {
    this.scans += 1
    if (this.sorted !== null || this.scans > SCANS_MAX) this.sort()
    if (this.sorted !== null) {
      return this.sorted.slice(placeIn(this.sorted, from), placeIn(this.sorted, to))
    }
    const found: LayerEntry[] = []
    for (const key of this.changes.keys()) {
      if (key >= from && key < to) found.push([key, this.changes.get(key) ?? null])
    }
    return found.sort(byKey)
  }

  /** Makes the order, or brings it up to date, for all later ranges. */
  sort(): this {
    this.sorted ??= [...this.changes].sort(byKey)
    if (this.changedSince.length === 0) return this
    const keys = [...new Set(this.changedSince)].sort()
    const changed = keys.map((key): LayerEntry => [key, this.changes.get(key) ?? null])
    this.sorted = overlaid(this.sorted, changed)
    this.changedSince = []
    return this
  }

  /** The same entries in a layer of their own, which counts no bytes. */
  copy(): Layer {
    return new Layer(this.changes)
  }
}

/** Both are in order. Of a key that both have, the newer entry counts. */
function overlaid(older: readonly LayerEntry[], newer: readonly LayerEntry[]): LayerEntry[] {
  const all: LayerEntry[] = []
  let next = 0
  const copyUpTo = (end: number): void => {
    for (const entry of older.slice(next, end)) all.push(entry)
  }
  for (const entry of newer) {
    const place = placeIn(older, entry[0])
    copyUpTo(place)
    all.push(entry)
    next = older[place]?.[0] === entry[0] ? place + 1 : place
  }
  copyUpTo(older.length)
  return all
}

/** Of the first entry whose key is not below. */
function placeIn(sorted: readonly LayerEntry[], key: ByteString): number {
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

/** The order of all ranges. */
function byKey(left: LayerEntry, right: LayerEntry): number {
  return left[0] < right[0] ? -1 : left[0] > right[0] ? 1 : 0
}

function bulkOf(value: LayerValue | undefined): number {
  return Math.max(0, (value?.length ?? 0) - SMALL_BYTES)
}

function sizeOf(key: ByteString, value: LayerValue): number {
  return ENTRY_BYTES + key.length + (value instanceof Uint8Array ? value.length : 0)
}
