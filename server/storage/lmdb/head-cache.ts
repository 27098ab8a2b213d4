// Remembers the length and the first bytes of large values. The LMDB library cannot read a part of
// a value: it copies all of it into a buffer of its own, and so loads every page from the disk.

import type { ByteString } from '../../base/bytes.ts'
import { LARGE_VALUE_BYTES, type StoreValue, ValueHead } from '../../base/store.ts'

/** About 5 MB of memory with short keys. Further values are read from the file each time. */
const HEADS_MAX = 16_384

export class HeadCache {
  /** By the key's hash, since a Map would intern each key that is written (key-table.ts). */
  private readonly heads = new Map<number, { readonly key: ByteString; readonly head: ValueHead }>()

  get(key: ByteString, hash: number): ValueHead | undefined {
    const known = this.heads.get(hash)
    return known?.key === key ? known.head : undefined
  }

  /** Must be called for every change of a key. Null: its value is gone, or is not known. */
  set(key: ByteString, hash: number, value: StoreValue | ValueHead | null): void {
    if (this.heads.size > 0) this.heads.delete(hash)
    if (value === null || value.length < LARGE_VALUE_BYTES || this.heads.size >= HEADS_MAX) return
    this.heads.set(hash, { key, head: new ValueHead(value, 0) })
  }
}
