// Deletes a span's keys, or a lease with its keys, in slices. The header's `deletion` says how far that
// has come. All slices write the same revision, which the last one issues.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { type Budget, WRITE_COST } from './budget.ts'
import type { Span } from './calls.ts'
import { type Editor, leaseOf } from './editor.ts'
import type { Deletion } from './header.ts'
import { indexOf, isLive, liveIndexOf } from './history.ts'
import { attached, INDEX, type IndexRow, indexForm, type Rows } from './rows.ts'
import { covers, getsTombstone, type Tombstone } from './tombstones.ts'

type FoundKeys = {
  readonly keys: readonly ByteString[]
  readonly indexes: readonly IndexRow[]
  readonly next: ByteString | null
}

/** The deletions in one row of the history. */
const LIST_KEYS_MAX = 128

/** Writes the next slice of the header's deletions. The last slice commits their revision. */
export function deleteSlice(editor: Editor, budget: Budget): void {
  const { header } = editor
  assert(header.deletion !== null && editor.changes === 0, 'a large delete has its own commands')
  editor.hasChanged = header.suspended?.hasChanged ?? header.deletion.sub > 0
  do header.deletion = deleteSome(editor, header.deletion, budget) ?? nextDeletion(editor)
  while (header.deletion !== null && !budget.isSpent)
  if (header.deletion === null) {
    header.suspended = undefined
    editor.commit()
  } else {
    header.suspended &&= { ...header.suspended, hasChanged: editor.hasChanged }
    editor.pause()
  }
}

/** Returns what is left of the deletion. */
function deleteSome(editor: Editor, deletion: Deletion, budget: Budget): Deletion | null {
  const { rows, rules } = editor
  const { lease } = deletion
  const begun = tombstoneOf(editor, deletion)
  // Under a tombstone, a key costs only the look-up of its index row, and a span's scan has that.
  const deleteCost = begun === null ? WRITE_COST : Number(lease !== 0n)
  const found = keysIn(rows, deletion, lease, budget, deleteCost)
  const { keys, indexes, next } = found
  editor.changes = deletion.sub
  if (begun !== null || getsTombstone(keys.length, rows.tombstones, rules))
    deleteByTombstone(editor, deletion, begun, found)
  else for (const [at, key] of keys.entries()) editor.delete(key, indexes[at])
  if (next !== null) return { ...deletion, from: next, sub: editor.changes }
  if (lease !== 0n) editor.setLease(lease, leaseOf(rows, lease), null)
  return null
}

/** The tombstone that earlier slices have begun. A transaction's next delete has a later `sub`. */
function tombstoneOf({ rows, header }: Editor, { sub }: Deletion): Tombstone | null {
  const last = rows.tombstones.at(-1)
  return last?.position.revision === header.revision + 1 && last.end === sub ? last : null
}

function deleteByTombstone(
  editor: Editor,
  { from, to, lease, sub }: Deletion,
  begun: Tombstone | null,
  { keys, indexes, next }: FoundKeys,
): void {
  const { rows, header } = editor
  assert(begun === null || begun.to === from, 'a tombstone grows without a gap')
  for (let first = 0; first < keys.length; first += LIST_KEYS_MAX) {
    const end = first + LIST_KEYS_MAX
    editor.listDeletions(keys.slice(first, end), indexes.slice(first, end))
  }
  const start = begun ?? { from, lease, position: { revision: header.revision + 1, sub } }
  const tombstone = { ...start, to: next ?? to, end: editor.changes }
  rows.setTombstones([...rows.tombstones.filter(other => other !== begun), tombstone])
}

function nextDeletion({ header, changes }: Editor): Deletion | null {
  const { suspended } = header
  const [first, ...deletes] = suspended?.deletes ?? []
  if (suspended === undefined || first === undefined) return null
  assert(changes <= first.sub, 'a delete stays within its reserved changes')
  header.suspended = { ...suspended, deletes }
  return { ...first, lease: 0n }
}

/**
 * The span's live keys, or those attached to a lease that is not 0, as far as the budget pays
 * `deleteCost` for each. `indexes` has their index rows, and `next` is where to go on.
 */
export function keysIn(
  rows: Rows,
  span: Span,
  lease: bigint,
  budget: Budget,
  deleteCost = WRITE_COST,
): FoundKeys {
  const keys: ByteString[] = []
  const indexes: IndexRow[] = []
  for (const row = rows.cursor(lease === 0n ? INDEX : attached(lease), span); row.next();) {
    const key = row.name
    if (budget.isSpent) return { keys, indexes, next: key }
    const index = lease === 0n ? row.read(indexForm) : indexOf(rows, key)
    const isFound = index !== null && isLive(rows, key, index)
    budget.charge(isFound || lease !== 0n ? 1 + deleteCost : 1, key.length)
    if (!isFound) continue
    keys.push(key)
    indexes.push(index)
  }
  return { keys, indexes, next: null }
}

/** Whether a key that has a row under the lease is still there. */
export function isAttached(rows: Rows, lease: bigint, key: ByteString): boolean {
  const isCovered = rows.tombstones.some(tombstone => covers(tombstone, key, lease))
  return !isCovered || liveIndexOf(rows, key) !== null
}
