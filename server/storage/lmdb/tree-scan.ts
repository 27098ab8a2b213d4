// Scans a range of a state's tree page by page. No LMDB cursor stays open between pages, because an
// abandoned iterator would then keep LMDB from reusing free pages.

import type { RangeOptions } from 'lmdb'
import { assert } from '../../base/assert.ts'
import { type ByteString, writeSlice } from '../../base/bytes.ts'
import { rangeAfter, type StoreRange } from '../../base/store.ts'
import { copyOf } from './block.ts'
import type { LmdbFile, Tree } from './file.ts'
import { type ChangeCursor, NO_VALUE, PAGE_BYTES, type ValueSlot } from './merged-cursor.ts'

/** The read transaction of a snapshot. */
export type Held = { readonly transaction: ReturnType<LmdbFile['root']['useReadTransaction']> }

/** An entry of the tree. `source` is null if only keys were read. */
type TreeEntry = {
  readonly key: ByteString
  readonly source: Uint8Array | null
  readonly start: number
  readonly end: number
}

/** The entries in the first page. Each further page doubles, up to what a scan may read in vain. */
const ENTRIES_MIN = 16
const ENTRIES_MAX = 128
/**
 * Small values are copied into shared buffers, which come from Node's pool. Each is as large as the
 * page so far, within these bounds.
 */
const CHUNK_BYTES_MIN = 1024
const CHUNK_BYTES_MAX = 16 * 1024

export class TreeScan implements ChangeCursor {
  key: ByteString | null = null
  /** Its values are views that the next read overwrites. */
  private readonly tree: Tree
  private readonly held: Held | null
  private readonly isForKeys: boolean
  /** The range after the current page, or null at the end. */
  private rest: StoreRange | null
  private limit = ENTRIES_MIN
  private page: readonly TreeEntry[] = []
  private index = -1

  constructor(tree: Tree, held: Held | null, range: StoreRange) {
    this.tree = tree
    this.held = held
    this.isForKeys = range.isForKeys === true
    this.rest = range
    this.advance(false)
  }

  load(slot: ValueSlot): boolean {
    const entry = this.page[this.index]
    assert(entry !== undefined, 'only the current entry is loaded')
    slot.source = entry.source ?? (this.isForKeys ? NO_VALUE : this.lookUp(entry.key))
    slot.start = entry.start
    slot.end = entry.source === null ? slot.source.length : entry.end
    return true
  }

  advance(isDeleted: boolean): void {
    this.index += 1
    if (this.index === this.page.length) {
      // After one deleted key thousands may follow, whose values would be read in vain.
      this.page = this.nextPage(!this.isForKeys && !isDeleted)
      this.index = 0
    }
    this.key = this.page[this.index]?.key ?? null
  }

  /**
   * Reads the next page, which is empty at the end of the range. With `hasValues` it includes the
   * values, which costs much less than looking them up later.
   */
  private nextPage(hasValues: boolean): readonly TreeEntry[] {
    const { tree, rest, limit } = this
    const entries: TreeEntry[] = []
    if (rest === null) return entries
    const options = { ...this.held, ...boundsOf(rest), limit }
    let bytes = 0
    if (hasValues) bytes = readValues(tree, options, entries)
    else
      for (const key of tree.getKeys(options)) entries.push({ key, source: null, start: 0, end: 0 })
    const isLast = entries.length < limit && bytes < PAGE_BYTES
    this.rest = isLast ? null : rangeAfter(rest, entries.at(-1)?.key ?? '')
    this.limit = Math.min(2 * limit, ENTRIES_MAX)
    return entries
  }

  private lookUp(key: ByteString): Uint8Array {
    const view = this.tree.get(key, this.held ?? undefined)
    assert(view !== undefined, 'what is held stays')
    return copyOf(view)
  }
}

/** Adds entries until their values reach PAGE_BYTES, and returns the size of those. */
function readValues(tree: Tree, options: RangeOptions, entries: TreeEntry[]): number {
  let chunk = NO_VALUE
  let start = 0
  let bytes = 0
  for (const { key, value } of tree.getRange(options)) {
    const { length } = value
    if (start + length > chunk.length) {
      const size = Math.min(Math.max(bytes, CHUNK_BYTES_MIN), CHUNK_BYTES_MAX)
      chunk = Buffer.allocUnsafe(Math.max(length, size))
      start = 0
    }
    writeSlice(chunk, start, { source: value, start: 0, end: length })
    entries.push({ key, source: chunk, start, end: start + length })
    start += length
    bytes += length
    if (bytes >= PAGE_BYTES) break
  }
  return bytes
}

/** The range as LMDB takes it: `start` is where the cursor begins, in either direction. */
function boundsOf({ from, to, isReverse }: StoreRange): RangeOptions {
  if (isReverse !== true) return { start: from, end: to }
  return { start: to, end: from, reverse: true, exclusiveStart: true, inclusiveEnd: true }
}
