// A range of a state's tree, a page at a time: a cursor that stayed open in between would hold the file's pages for as
// long as somebody keeps an iterator that they have no more use for.

import type { ByteString } from '../../base/bytes.ts'
import type { StoreRange } from '../../base/store.ts'
import type { LmdbFile, Tree } from './file.ts'

/** What a held state is read with, whatever is written meanwhile. */
export type Held = { readonly transaction: ReturnType<LmdbFile['root']['useReadTransaction']> }

/** Null: the value was not read. */
export type TreeEntry = readonly [key: ByteString, value: Uint8Array | null]

/** A page ends after the entry that reaches this: many who read want no more. */
export const PAGE_BYTES = 64 * 1024
/** Entries of the first page; a scan that goes on reads more at once. */
const ENTRIES_MIN = 16
const ENTRIES_MAX = 1024

export class TreeScan {
  private readonly tree: Tree
  private readonly held: Held | null
  private readonly end: ByteString
  /** Null: all was read. */
  private start: ByteString | null
  private limit = ENTRIES_MIN

  constructor(tree: Tree, held: Held | null, { from, to }: StoreRange) {
    this.tree = tree
    this.held = held
    this.start = from
    this.end = to
  }

  /** Empty at the end. A value that comes with its key costs half as much as one that is looked up. */
  nextPage(hasValues: boolean): readonly TreeEntry[] {
    const { tree, start, end, limit } = this
    const entries: TreeEntry[] = []
    if (start === null) return entries
    const asked = { ...this.held, start, end, limit }
    let bytes = 0
    if (hasValues) {
      for (const { key, value } of tree.getRange(asked)) {
        entries.push([key, value])
        bytes += value.length
        if (bytes >= PAGE_BYTES) break
      }
    } else for (const key of tree.getKeys(asked)) entries.push([key, null])
    const isLast = entries.length < limit && bytes < PAGE_BYTES
    this.start = isLast ? null : `${entries.at(-1)?.[0]}\0`
    this.limit = Math.min(2 * limit, ENTRIES_MAX)
    return entries
  }
}
