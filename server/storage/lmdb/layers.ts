// The disk store's state, as up to three layers: the active one in memory, a frozen one that is
// being flushed, and the base on disk. Writes go to the active layer, and reads try the layers in
// that order.

import type { ByteString } from '../../base/bytes.ts'
import {
  asBytes,
  type StoreEntry,
  type StoreRange,
  type StoreValue,
  ValueHead,
} from '../../base/store.ts'
import type { StoreState } from '../durable-store.ts'
import type { LmdbBase } from './base.ts'
import type { StateNumber } from './file.ts'
import { HeadCache } from './head-cache.ts'
import { tableHashOf } from './key-table.ts'
import { Layer, type LayerValue } from './layer.ts'
import { MergedCursor } from './merged-cursor.ts'

/** The entries in the first page of a range scan. */
const PAGE_ENTRIES = 16

export class Layers implements StoreState {
  /** The file's tree that holds, or will hold, this state. */
  readonly number: StateNumber
  /** The part of the state that is on disk; null until its first flush. */
  base: LmdbBase | null
  active = new Layer()
  frozen: Layer | null = null
  /** True for a snapshot, whose layers never change. */
  private isHeld = false
  private readonly heads = new HeadCache()

  constructor(number: StateNumber, base: LmdbBase | null) {
    this.number = number
    this.base = base
  }

  get(key: ByteString): Uint8Array | undefined {
    const found = this.find(key)
    return found === undefined ? undefined : asBytes(found)
  }

  find(key: ByteString): StoreValue | undefined {
    const changed = this.unflushed(key)
    return changed === undefined ? this.base?.get(key) : (changed ?? undefined)
  }

  findHead(key: ByteString): StoreValue | ValueHead | undefined {
    const hash = tableHashOf(key)
    const known = this.heads.get(key, hash) ?? this.unflushed(key, hash)
    if (known !== undefined) return known ?? undefined
    const found = this.base?.findHead(key)
    if (found instanceof ValueHead) this.heads.set(key, hash, found)
    return found
  }

  private unflushed(key: ByteString, hash?: number): LayerValue | undefined {
    if (this.frozen === null) return this.active.get(key, hash)
    const shared = hash ?? tableHashOf(key)
    const newest = this.active.get(key, shared)
    return newest === undefined ? this.frozen.get(key, shared) : newest
  }

  /** The entries of a range in key order, as they are when the iteration begins. */
  range(range: StoreRange): Iterable<StoreEntry> {
    return {
      [Symbol.iterator]: () => (this.isHeld ? this.cursor(range).entries() : this.pages(range)),
    }
  }

  /** Takes a snapshot only if the range is longer than its first page, which is rare. */
  private *pages(range: StoreRange): Generator<StoreEntry> {
    const { entries, rest } = this.cursor(range).page(PAGE_ENTRIES)
    if (rest === null) return yield* entries
    const { state, release } = this.hold(rest)
    try {
      yield* entries
      yield* state.range(rest)
    } finally {
      release()
    }
  }

  cursor(range: StoreRange): MergedCursor {
    if (range.from >= range.to) return new MergedCursor([], range)
    const stored = this.base?.cursors(range) ?? []
    const frozen = this.frozen?.cursors(range) ?? []
    return new MergedCursor([...stored, ...frozen, ...this.active.cursors(range)], range)
  }

  set(key: ByteString, value: LayerValue): LayerValue | undefined {
    const hash = tableHashOf(key)
    this.heads.set(key, hash, value)
    return this.active.set(key, value, hash)
  }

  restore(key: ByteString, before: LayerValue | undefined): void {
    this.heads.set(key, tableHashOf(key), before ?? null)
    this.active.restore(key, before)
  }

  /** With a range, the snapshot is valid only within it. */
  hold(range?: StoreRange): { readonly state: Layers; readonly release: () => void } {
    const held = this.base?.hold() ?? null
    const state = new Layers(this.number, held?.base ?? null)
    state.active = this.active.copy(range)
    state.frozen = this.frozen
    state.isHeld = true
    return { state, release: () => held?.release() }
  }

  /** Returns the layer to flush, or null if there are no changes. It stays frozen until `thaw`. */
  freeze(): Layer | null {
    if (this.frozen !== null || this.active.isEmpty) return this.frozen
    this.frozen = this.active
    this.active = new Layer()
    return this.frozen
  }

  /** Drops the frozen layer, which the base now includes. */
  thaw(): void {
    this.frozen = null
  }

  /** The size of the unflushed changes. */
  get bytes(): number {
    return this.active.bytes + (this.frozen?.bytes ?? 0)
  }
}
