// A layer holds changes to the store that are not yet flushed. Nearly all reads are of single keys,
// so the changes are kept in a hash table. Their order is worked out only once a range is scanned.

import type { ByteString } from '../../base/bytes.ts'
import { asBytes, type StoreParts, type StoreRange, type StoreValue } from '../../base/store.ts'
import { KeyOrder, type KeySlice } from './key-order.ts'
import { KeyTable } from './key-table.ts'
import { type ChangeCursor, NO_VALUE, type ValueSlot } from './merged-cursor.ts'

/** A key's new value, or null if it was deleted. */
export type LayerValue = StoreValue | null
export type LayerEntry = readonly [ByteString, LayerValue]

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
  private readonly changes = new KeyTable<LayerValue>()
  /** The order of all keys of `changes`; null until a scan needs it. */
  private order: KeyOrder | null = null

  constructor(entries: Iterable<LayerEntry> = []) {
    for (const [key, value] of entries) this.changes.set(key, value)
  }

  /** The number of changed keys. */
  get size(): number {
    return this.changes.keys.length
  }

  get isEmpty(): boolean {
    return this.changes.keys.length === 0
  }

  /** The key's new value, null if it was deleted, or undefined if this layer has not changed it. */
  get(key: ByteString, hash?: number): LayerValue | undefined {
    return this.changes.get(key, hash)
  }

  /** Records a change. Returns the key's previous entry, for `restore`. */
  set(key: ByteString, value: LayerValue, hash?: number): LayerValue | undefined {
    const before = this.changes.set(key, value, hash)
    this.bytes += sizeOf(key, value) - (before === undefined ? 0 : sizeOf(key, before))
    this.bulkBytes += bulkOf(value) - bulkOf(before)
    if (value !== null && !(value instanceof Uint8Array)) this.countSource(value)
    return before
  }

  /**
   * Adds the size of the buffer that a value is a view on. Values from one buffer are put
   * consecutively, but for those that fill a buffer of their own. So comparing with the last shared
   * buffer counts each only once.
   */
  private countSource({ source, length }: StoreParts): void {
    if (source === this.lastSource) return
    if (source.length > length) this.lastSource = source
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
    this.changes.deleteNewest(key)
    this.order = null
  }

  /** All changes, in no order; the layer must not change meanwhile. */
  entries(): Iterable<LayerEntry> {
    return this.changes.entries()
  }

  /** Cursors that together have each change of the range once. The layer must not change meanwhile. */
  cursors(range: StoreRange): ChangeCursor[] {
    return this.slicesOf(range).map(slice => new LayerCursor(this.changes, slice, range))
  }

  private slicesOf(range: StoreRange): readonly KeySlice[] {
    this.order ??= new KeyOrder(this.changes.keys)
    return this.order.within(range)
  }

  /** A copy for a snapshot, of one range or by default of all changes. Its byte counts are zero. */
  copy(range?: StoreRange): Layer {
    if (range === undefined) return new Layer(this.entries())
    const copy = new Layer()
    const { keys, values } = this.changes
    for (const { indexes, start, end } of this.slicesOf(range))
      for (const index of indexes.slice(start, end))
        copy.changes.set(keys[index] ?? '', values[index] ?? null)
    return copy
  }
}

class LayerCursor implements ChangeCursor {
  key: ByteString | null = null
  private readonly changes: KeyTable<LayerValue>
  private readonly slice: KeySlice
  private readonly isForKeys: boolean
  private readonly step: 1 | -1
  /** The place in the slice's list. */
  private at: number

  constructor(changes: KeyTable<LayerValue>, slice: KeySlice, range: StoreRange) {
    this.changes = changes
    this.slice = slice
    this.isForKeys = range.isForKeys === true
    this.step = range.isReverse ? -1 : 1
    this.at = range.isReverse ? slice.end : slice.start - 1
    this.advance()
  }

  load(slot: ValueSlot): boolean {
    const value = this.changes.values[this.slice.indexes[this.at] ?? 0] ?? null
    if (value === null) return false
    slot.source = this.isForKeys && !(value instanceof Uint8Array) ? NO_VALUE : asBytes(value)
    slot.start = 0
    slot.end = slot.source.length
    return true
  }

  advance(): void {
    const { indexes, start, end } = this.slice
    this.at += this.step
    const isWithin = this.at >= start && this.at < end
    this.key = isWithin ? (this.changes.keys[indexes[this.at] ?? 0] ?? null) : null
  }
}

function bulkOf(value: LayerValue | undefined): number {
  return Math.max(0, (value?.length ?? 0) - SMALL_BYTES)
}

function sizeOf(key: ByteString, value: LayerValue): number {
  return ENTRY_BYTES + key.length + (value instanceof Uint8Array ? value.length : 0)
}
