// Finds *stretches* in a flush: long sequences of adjacent keys, as written when a shard arrives or
// is deleted. Scattered changes are first collected in sorted runs (runs.ts), but a stretch fills
// the tree's pages as well as a compaction would, so it goes directly into the tree. In a run it
// would be written twice, and its deletions would slow every scan until compacted.

import type { ByteString } from '../../base/bytes.ts'
import { isDeletedAt } from './change.ts'
import type { Tree } from './file.ts'
import type { PackedChanges } from './piece.ts'
import { changesOfRuns } from './run-scan.ts'
import type { ReadBlock, Run } from './runs.ts'

/** The number of changes that are classified together, by one search in the tree. */
const WINDOW = 64
const STRETCH_CHANGES_MIN = 4 * WINDOW
/**
 * A stretch must have this many changes per existing run. Each run must be searched for the
 * stretch's keys, which costs about what bypassing the runs saves on this many changes.
 */
const CHANGES_PER_RUN = 8

/** The stored state that the changes are written onto. */
type Stored = { readonly tree: Tree; readonly runs: readonly Run[]; readonly read: ReadBlock }
/** The changes with the indexes `[start, end)`. */
type Stretch = { readonly start: number; end: number }

/**
 * Splits the changes into stretches and the rest. A key that is in any run goes to `others`,
 * because runs override the tree.
 */
export function splitOffStretches(
  changes: PackedChanges,
  stored: Stored,
): { readonly stretches: PackedChanges; readonly others: PackedChanges } {
  const lengthMin = Math.max(STRETCH_CHANGES_MIN, CHANGES_PER_RUN * stored.runs.length)
  const isInStretch = new Uint8Array(changes.keys.length)
  for (const { start, end } of stretchesOf(changes, stored.tree)) {
    if (end - start < lengthMin) continue
    const keys = changes.keys.slice(start, end)
    const inRuns = keysOfRunsAmong(keys, stored)
    if (inRuns === null) continue
    for (const [index, key] of keys.entries()) if (!inRuns.has(key)) isInStretch[start + index] = 1
  }
  return {
    stretches: chosen(changes, index => isInStretch[index] === 1),
    others: chosen(changes, index => isInStretch[index] === 0),
  }
}

function stretchesOf(changes: PackedChanges, tree: Tree): readonly Stretch[] {
  const stretches: Stretch[] = []
  for (let start = 0; start + WINDOW <= changes.keys.length; start += WINDOW) {
    if (!areNeighbours(changes, start, tree)) continue
    const last = stretches.at(-1)
    if (last?.end === start) last.end += WINDOW
    else stretches.push({ start, end: start + WINDOW })
  }
  return stretches
}

/**
 * Whether the window at `from` spans no other key of the tree: it inserts into a gap, or deletes
 * consecutive keys.
 */
function areNeighbours({ bytes, keys, offsets }: PackedChanges, from: number, tree: Tree): boolean {
  const [start = '', end = ''] = [keys[from], keys[from + WINDOW - 1]]
  const areDeleted = offsets.slice(from, from + WINDOW).every(at => isDeletedAt(bytes, at))
  return [...tree.getKeys({ start, end, offset: areDeleted ? WINDOW : 0, limit: 1 })].length === 0
}

/**
 * The keys that the runs have within the span of `keys`. Null if they outnumber `keys`, which
 * bounds the scan.
 */
function keysOfRunsAmong(
  keys: readonly ByteString[],
  { runs, read }: Stored,
): ReadonlySet<ByteString> | null {
  const found = new Set<ByteString>()
  const range = { from: keys[0] ?? '', to: `${keys.at(-1)}\0` }
  for (const [key] of changesOfRuns(runs, { read }, range)) {
    if (found.add(key).size > keys.length) return null
  }
  return found
}

function chosen(changes: PackedChanges, isChosen: (index: number) => boolean): PackedChanges {
  const keys = changes.keys.filter((_, index) => isChosen(index))
  const offsets = changes.offsets.filter((_, index) => isChosen(index))
  return { bytes: changes.bytes, keys, offsets }
}
