// Scans a range of a state's tree page by page. No LMDB cursor stays open between pages, because an
// abandoned iterator would then keep LMDB from reusing free pages.

import type { ByteString } from '../../base/bytes.ts'
import type { StoreRange } from '../../base/store.ts'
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
  private readonly end: ByteString
  /** The next key to read, or null at the end. */
  private start: ByteString | null
  private limit = ENTRIES_MIN

  constructor(tree: Tree, held: Held | null, { from, to }: StoreRange) {
    this.tree = tree
    this.held = held
    this.start = from
    this.end = to
  }

  /**
   * Reads the next page, which is empty at the end of the range. With `hasValues` it includes the
   * values, which costs half as much as looking them up later.
   */
  nextPage(hasValues: boolean): readonly TreeEntry[] {
    const { tree, start, end, limit } = this
    const entries: TreeEntry[] = []
    if (start === null) return entries
    const options = { ...this.held, start, end, limit }
    let bytes = 0
    if (hasValues) {
      for (const { key, value } of tree.getRange(options)) {
        entries.push([key, value])
        bytes += value.length
        if (bytes >= PAGE_BYTES) break
      }
    } else for (const key of tree.getKeys(options)) entries.push([key, null])
    const isLast = entries.length < limit && bytes < PAGE_BYTES
    this.start = isLast ? null : `${entries.at(-1)?.[0]}\0`
    this.limit = Math.min(2 * limit, ENTRIES_MAX)
    return entries
  }
}
