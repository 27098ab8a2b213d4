// Scans a range of a state's tree page by page. No LMDB cursor stays open between pages, because an
// abandoned iterator would then keep LMDB from reusing free pages.

import type { RangeOptions } from 'lmdb'
import type { ByteString } from '../../base/bytes.ts'
import { rangeAfter, type StoreRange } from '../../base/store.ts'
import type { LmdbFile, Tree } from './file.ts'

/** The read transaction of a snapshot. */
export type Held = { readonly transaction: ReturnType<LmdbFile['root']['useReadTransaction']> }

/** An entry of the tree. The value is null if only keys were read. */
export type TreeEntry = readonly [key: ByteString, value: Uint8Array | null]

/** A page of results ends with the entry that reaches this size, since many readers stop early. */
export const PAGE_BYTES = 64 * 1024
/** The entries in the first page. Each further page doubles, up to the maximum. */
const ENTRIES_MIN = 16
const ENTRIES_MAX = 1024

export class TreeScan {
  private readonly tree: Tree
  private readonly held: Held | null
  /** The range that is still to be read, or null at the end. */
  private rest: StoreRange | null
  private limit = ENTRIES_MIN

  constructor(tree: Tree, held: Held | null, range: StoreRange) {
    this.tree = tree
    this.held = held
    this.rest = range
  }

  /**
   * Reads the next page, which is empty at the end of the range. With `hasValues` it includes the
   * values, which costs half as much as looking them up later.
   */
  nextPage(hasValues: boolean): readonly TreeEntry[] {
    const { tree, rest, limit } = this
    const entries: TreeEntry[] = []
    if (rest === null) return entries
    const options = { ...this.held, ...boundsOf(rest), limit }
    let bytes = 0
    if (hasValues) {
      for (const { key, value } of tree.getRange(options)) {
        entries.push([key, value])
        bytes += value.length
        if (bytes >= PAGE_BYTES) break
      }
    } else for (const key of tree.getKeys(options)) entries.push([key, null])
    const isLast = entries.length < limit && bytes < PAGE_BYTES
    this.rest = isLast ? null : rangeAfter(rest, entries.at(-1)?.[0] ?? '')
    this.limit = Math.min(2 * limit, ENTRIES_MAX)
    return entries
  }
}

/** The range as LMDB takes it: `start` is where the cursor begins, in either direction. */
function boundsOf({ from, to, isReverse }: StoreRange): RangeOptions {
  if (isReverse !== true) return { start: from, end: to }
  return { start: to, end: from, reverse: true, exclusiveStart: true, inclusiveEnd: true }
}
