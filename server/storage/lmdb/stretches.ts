// A shard that comes or goes changes thousands of neighbours in each round, beside what clients change here and there.
// Such a stretch shares the tree's pages as well as any merge could, and so passes by the runs. In a run it would be
// written twice, and its deletions would be in the way of each reader until they are merged.

import type { ByteString } from '../../base/bytes.ts'
import { isDeletedAt } from './change.ts'
import type { Tree } from './file.ts'
import type { PackedChanges } from './piece.ts'
import { changesOfRuns } from './run-scan.ts'
import type { ReadBlock, Run } from './runs.ts'

/** Changes that are judged together, by one search in the tree. */
const WINDOW = 64
const STRETCH_CHANGES_MIN = 4 * WINDOW
/** A stretch is looked for in each run, which costs as much as so many of its changes save. */
const CHANGES_PER_RUN = 8

/** What the changes come upon. */
type Below = { readonly tree: Tree; readonly runs: readonly Run[]; readonly read: ReadBlock }
/** Indexes of changes, to before `end`. */
type Stretch = { readonly start: number; end: number }

/** No key is in both. Runs count before the tree: a key that any of them has is among the `others`. */
export function splitOffStretches(
  changes: PackedChanges,
  below: Below,
): { readonly stretches: PackedChanges; readonly others: PackedChanges } {
  const least = Math.max(STRETCH_CHANGES_MIN, CHANGES_PER_RUN * below.runs.length)
  const isInStretch = new Uint8Array(changes.keys.length)
  for (const { start, end } of stretchesOf(changes, below.tree)) {
    if (end - start < least) continue
    const keys = changes.keys.slice(start, end)
    const inRuns = keysOfRunsAmong(keys, below)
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

/** The window that begins there fills a gap of the tree, or leaves one. */
function areNeighbours({ bytes, keys, places }: PackedChanges, from: number, tree: Tree): boolean {
  const [start = '', end = ''] = [keys[from], keys[from + WINDOW - 1]]
  const areDeleted = places.slice(from, from + WINDOW).every(at => isDeletedAt(bytes, at))
  return [...tree.getKeys({ start, end, offset: areDeleted ? WINDOW : 0, limit: 1 })].length === 0
}

/** From the first key to the last. Null: they are more than these, and to read them all might take long. */
function keysOfRunsAmong(
  keys: readonly ByteString[],
  { runs, read }: Below,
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
  const places = changes.places.filter((_, index) => isChosen(index))
  return { bytes: changes.bytes, keys, places }
}
