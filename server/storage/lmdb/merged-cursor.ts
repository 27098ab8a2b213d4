// Scans a range of the store: a k-way merge of the tree, the sorted runs (runs.ts) and the layers in
// memory. Values are passed on as offsets into buffers, since an object for each entry at each level
// would cost several times as much as reading it.

import type { ByteString } from '../../base/bytes.ts'
import { rangeAfter, type StoreCursor, type StoreEntry, type StoreRange } from '../../base/store.ts'

/** The bytes `[start, end)` of `source`. */
export type ValueSlot = { source: Uint8Array; start: number; end: number }

/** The sorted changes of one part of the store. It begins at the range's first key. */
export interface ChangeCursor {
  /** Null at the end of the part. A key beyond the range ends it too. */
  readonly key: ByteString | null
  /** Puts the key's value into the slot. Returns false for a deletion. */
  load(slot: ValueSlot): boolean
  /** Moves on in the range's direction. `isDeleted`: a newer part has deleted the current key. */
  advance(isDeleted: boolean): void
}

/** The first entries of a range. `rest` is the range to continue with, or null at the end. */
export type StorePage = {
  readonly entries: readonly StoreEntry[]
  readonly rest: StoreRange | null
}

/** `age` is the part's place in the list: higher is newer. */
type Head = { key: ByteString; readonly age: number; readonly part: ChangeCursor }

/** A page of results ends with the entry that reaches this size, since many readers stop early. */
export const PAGE_BYTES = 64 * 1024
export const NO_VALUE = Buffer.alloc(0)

export class MergedCursor implements StoreCursor {
  key: ByteString = ''
  source: Uint8Array = NO_VALUE
  start = 0
  end = 0
  /** Whether the current change is a deletion. Only `nextChange` stops at one. */
  isDeleted = false
  private readonly range: StoreRange
  private readonly isReverse: boolean
  /** The parts that have keys left, as a binary heap: the next key first, and of equal ones the newest. */
  private readonly heap: Head[] = []
  private hasBegun = false

  /** `parts` is oldest first. */
  constructor(parts: readonly ChangeCursor[], range: StoreRange) {
    this.range = range
    this.isReverse = range.isReverse === true
    for (const [age, part] of parts.entries()) {
      const { key } = part
      if (key !== null && !this.isBeyond(key)) this.heap.push({ key, age, part })
    }
    this.heap.sort((one, other) => (this.comesFirst(one, other) ? -1 : 1))
  }

  /** A view on the current value. */
  get value(): Uint8Array {
    const { source, start, end } = this
    return end - start === source.length ? source : source.subarray(start, end)
  }

  next(): boolean {
    while (this.nextChange()) if (!this.isDeleted) return true
    return false
  }

  /** Moves to the newest change of the next key. Returns false at the end. */
  nextChange(): boolean {
    let head = this.heap[0]
    if (this.hasBegun && head !== undefined) head = this.advance(head, false)
    this.hasBegun = true
    while (head !== undefined && head.key === this.key) head = this.advance(head, this.isDeleted)
    if (head === undefined) return false
    this.key = head.key
    this.isDeleted = !head.part.load(this)
    return true
  }

  *entries(): Generator<StoreEntry> {
    while (this.next()) yield [this.key, this.value]
  }

  /** Reads up to `limit` entries, or about PAGE_BYTES. */
  page(limit: number): StorePage {
    const entries: StoreEntry[] = []
    for (let bytes = 0; entries.length < limit && bytes < PAGE_BYTES;) {
      if (!this.next()) return { entries, rest: null }
      entries.push([this.key, this.value])
      bytes += this.end - this.start
    }
    return { entries, rest: rangeAfter(this.range, this.key) }
  }

  /** Advances the heap's first part, and returns the one that is first then. */
  private advance(head: Head, isDeleted: boolean): Head | undefined {
    const { heap } = this
    head.part.advance(isDeleted)
    const { key } = head.part
    if (key !== null && !this.isBeyond(key)) {
      head.key = key
      if (heap.length > 1) this.siftDown(head)
    } else {
      const last = heap.pop()
      if (last !== undefined && last !== head) this.siftDown(last)
    }
    return heap[0]
  }

  /** Replaces the heap's first part. */
  private siftDown(head: Head): void {
    const { heap } = this
    let at = 0
    for (let below = 1; below < heap.length; below = 2 * at + 1) {
      let child = heap[below] ?? head
      const right = below + 1 < heap.length ? heap[below + 1] : undefined
      if (right !== undefined && this.comesFirst(right, child)) {
        child = right
        below += 1
      }
      if (this.comesFirst(head, child)) break
      heap[at] = child
      at = below
    }
    heap[at] = head
  }

  private comesFirst(one: Head, other: Head): boolean {
    const isNewer = one.age > other.age
    if (this.isReverse) return isNewer ? one.key >= other.key : one.key > other.key
    return isNewer ? one.key <= other.key : one.key < other.key
  }

  private isBeyond(key: ByteString): boolean {
    return this.isReverse ? key < this.range.from : key >= this.range.to
  }
}
