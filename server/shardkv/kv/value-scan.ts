// Reads keys without loading large values in vain. Small values are cheapest to read together with
// their keys. Large ones are looked up singly, and only their heads if the caller needs no more.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import {
  LARGE_VALUE_BYTES,
  rangeAfter,
  type Store,
  type StoreEntry,
  type StoreRange,
} from '../../base/store.ts'
import { decodeVersioned, findVersioned, type Versioned } from '../layout.ts'
import type { ShardCounts } from './shard-counts.ts'

export type ScannedStore = Pick<Store, 'range' | 'find' | 'findHead'>

export class ValueScan {
  private readonly store: ScannedStore
  private readonly needsValues: boolean
  /** Whether large values are expected, so that ranges are scanned for keys alone. */
  private isLazy: boolean

  /** `shards` are the counts of the shards that will be scanned, as far as they are known. */
  constructor(store: ScannedStore, needsValues: boolean, shards: readonly ShardCounts[] = []) {
    this.store = store
    this.needsValues = needsValues
    this.isLazy = shards.some(({ keys, bytes }) => bytes > keys * LARGE_VALUE_BYTES)
  }

  /** Yields a range of data keys. A stored value is empty if it has not been read: see `load`. */
  *range(range: StoreRange): Generator<StoreEntry> {
    if (this.isLazy) return yield* this.store.range({ ...range, isForKeys: true })
    let rest: StoreRange | null = null
    for (const entry of this.store.range(range)) {
      this.isLazy ||= entry[1].length >= LARGE_VALUE_BYTES
      yield entry
      if (!this.isLazy) continue
      rest = rangeAfter(range, entry[0])
      break
    }
    if (rest !== null) yield* this.range(rest)
  }

  /** Decodes an entry of `range`. */
  load(at: ByteString, stored: Uint8Array): Versioned {
    if (stored.length > 0) return decodeVersioned(stored)
    const found = findVersioned(this.store, at, this.needsValues)
    assert(found !== null, 'the store does not change during a scan')
    return found
  }
}
