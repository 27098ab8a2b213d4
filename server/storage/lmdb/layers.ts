// The newest state over an older one on disk: changes are kept in a layer in memory until one large
// disk transaction takes them. While that is under way the layer is frozen, and changes go to
// a fresh one. Reading looks into the active layer, the frozen one and the base, in this order.

import type { ByteString } from '../../base/bytes.ts'
import { asBytes, type StoreEntry, type StoreRange, type StoreValue } from '../../base/store.ts'
import type { StoreState } from '../durable-store.ts'
import type { LmdbBase } from './base.ts'
import type { StateNumber } from './file.ts'
import { Layer, type LayerEntry, type LayerValue } from './layer.ts'

/** Entries read from the base at first. */
const PAGE_ENTRIES = 16

export class Layers implements StoreState {
  /** Where the file has it, or will have it. */
  readonly number: StateNumber
  /** Null as long as the file holds none of it. */
  base: LmdbBase | null
  active = new Layer()
  frozen: Layer | null = null
  /** Nobody changes its layers any more. */
  private isHeld = false

  constructor(number: StateNumber, base: LmdbBase | null) {
    this.number = number
    this.base = base
  }

  get(key: ByteString): Uint8Array | undefined {
    const found = this.find(key)
    return found === undefined ? undefined : asBytes(found)
  }

  find(key: ByteString): StoreValue | undefined {
    const newest = this.active.get(key)
    if (newest !== undefined) return newest ?? undefined
    const newer = this.frozen?.get(key)
    if (newer !== undefined) return newer ?? undefined
    return this.base?.get(key)
  }

  /** Sees the layers as they are when the iteration begins. */
  range(range: StoreRange): Iterable<StoreEntry> {
    return {
      [Symbol.iterator]: () => {
        if (range.from >= range.to) return [][Symbol.iterator]()
        const layers = this.frozen === null ? [this.active] : [this.frozen, this.active]
        let entries: Iterable<LayerEntry> = this.inBase(range)
        for (const layer of layers) {
          // Ranges are what held layers are for: their order is made once.
          const changes = (this.isHeld ? layer.sort() : layer).within(range)
          if (changes.length > 0) entries = under(changes, entries)
        }
        return present(entries)
      },
    }
  }

  private inBase(range: StoreRange): Iterable<LayerEntry> {
    const { base } = this
    if (base === null) return []
    return base.isHeld ? base.scan(range) : pages(base, range)
  }

  set(key: ByteString, value: LayerValue): LayerValue | undefined {
    return this.active.set(key, value)
  }

  restore(key: ByteString, before: LayerValue | undefined): void {
    this.active.restore(key, before)
  }

  hold(): { readonly state: Layers; readonly release: () => void } {
    const held = this.base?.hold() ?? null
    const state = new Layers(this.number, held?.base ?? null)
    state.active = this.active.copy()
    state.frozen = this.frozen
    state.isHeld = true
    return { state, release: () => held?.release() }
  }

  /** The layer to write now, null when there is nothing; the same one until `thaw`. */
  freeze(): Layer | null {
    if (this.frozen !== null || this.active.isEmpty) return this.frozen
    this.frozen = this.active
    this.active = new Layer()
    return this.frozen
  }

  /** The frozen layer is in the base now. */
  thaw(): void {
    this.frozen = null
  }

  /** Of changes that are not in the base. */
  get bytes(): number {
    return this.active.bytes + (this.frozen?.bytes ?? 0)
  }
}

/** Both are in order. Of a key that both have, the newer entry counts. */
function* under(newer: readonly LayerEntry[], older: Iterable<LayerEntry>): Generator<LayerEntry> {
  let next = 0
  let head = newer[0]
  for (const entry of older) {
    for (; head !== undefined && head[0] < entry[0]; head = newer[++next]) yield head
    if (head === undefined || head[0] !== entry[0]) yield entry
  }
  for (; head !== undefined; head = newer[++next]) yield head
}

function* present(entries: Iterable<LayerEntry>): Generator<StoreEntry> {
  for (const entry of entries) if (entry[1] !== null) yield [entry[0], asBytes(entry[1])]
}

/** A range that ends within its first page, as most do, needs not hold the base. */
function* pages(base: LmdbBase, range: StoreRange): Generator<LayerEntry> {
  const { entries, rest } = base.page(range, PAGE_ENTRIES)
  if (rest === null) return yield* entries
  const held = base.hold()
  try {
    yield* entries
    yield* held.base.scan({ ...range, from: rest })
  } finally {
    held.release()
  }
}
