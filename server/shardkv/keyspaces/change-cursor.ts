// Reads the history a change at a time, whether a row holds one change or a list of deletions.

import type { ByteString } from '../../base/bytes.ts'
import type { Position } from './calls.ts'
import {
  CHANGE,
  type ChangeRow,
  type DeletionList,
  historyForm,
  NO_VALUE,
  positionIn,
  positionKey,
  type RowCursor,
  type Rows,
} from './rows.ts'
import type { Tombstone } from './tombstones.ts'

const NO_CHANGE = deletionOfKey('', null)
const NO_LIST: DeletionList = { keys: [], previous: [] }

/** No row may be written while it is in use. */
export class ChangeCursor {
  change = NO_CHANGE
  /** The bytes that the change takes: its row's value, or about its part of a list. */
  size = 0
  /** Whether a tombstone stands for this change in the index. */
  isListed = false
  /** The changes after this one in its row. The row is named after the last. */
  following = 0
  private readonly row: RowCursor
  private readonly start: Position
  private list = NO_LIST
  /** The position that names the current row; null until it is needed. */
  private last: Position | null = null

  /** Reads the changes from `start` to the end of the revision `through`. */
  constructor(rows: Rows, start: Position, through: number) {
    const to = positionKey({ revision: through + 1, sub: 0 })
    this.row = rows.cursor(CHANGE, { from: positionKey(start), to })
    this.start = start
  }

  /** Moves to the next change, which at first is the first one. Returns false at the end. */
  next(): boolean {
    if (this.following > 0) return this.takeListed(this.following - 1)
    if (!this.row.next()) return false
    const stored = this.row.read(historyForm)
    this.last = null
    if ('keys' in stored) {
      this.list = stored
      const { revision, sub } = this.position
      const wanted = revision === this.start.revision ? sub - this.start.sub : sub
      return this.takeListed(Math.min(wanted, stored.keys.length - 1))
    }
    this.change = stored
    this.size = this.row.size
    this.isListed = false
    return true
  }

  get position(): Position {
    this.last ??= positionIn(this.row.name)
    const { last, following } = this
    return following === 0 ? last : { revision: last.revision, sub: last.sub - following }
  }

  /** The size of the value of the change's row. */
  get rowSize(): number {
    return this.row.size
  }

  private takeListed(following: number): true {
    const { keys, previous } = this.list
    const at = keys.length - 1 - following
    this.change = deletionOfKey(keys[at] ?? '', previous[at] ?? null)
    this.size = Math.ceil(this.row.size / keys.length)
    this.isListed = true
    this.following = following
    return true
  }
}

export function deletionOfKey(key: ByteString, previous: Position | null): ChangeRow {
  return { previous, version: 0, createRevision: 0, lease: 0n, key, value: NO_VALUE }
}

/** The position of a key's deletion among those of its tombstone, by a binary search. */
export function findDeletion(rows: Rows, { position, end }: Tombstone, key: ByteString): Position {
  const { revision } = position
  let low = position.sub
  let high = end - 1
  while (low < high) {
    const sub = Math.floor((low + high) / 2)
    const cursor = new ChangeCursor(rows, { revision, sub }, revision)
    // A sweep may have removed the lists before the cursor.
    const isBefore = cursor.next() && cursor.position.sub < end && cursor.change.key < key
    if (isBefore) low = sub + 1
    else high = sub
  }
  return { revision, sub: low }
}
