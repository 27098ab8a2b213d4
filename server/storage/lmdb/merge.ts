// In the writer thread: whether a round goes into a state's tree or becomes a run beside it, and the
// merging of runs into the tree, in steps between the rounds. A step may be lost or done twice: until
// all of its runs are in the tree, they count before it.

import type { ByteString } from '../../base/bytes.ts'
import { packBlocks } from './block.ts'
import { type Change, type Changes, isDeletedAt, listed } from './change.ts'
import {
  blockKey,
  foundBlock,
  type LmdbFile,
  type RunOptions,
  readRuns,
  runsEntry,
  type StateNumber,
  type Tree,
} from './file.ts'
import { type PackedChanges, unpacked } from './piece.ts'
import { statsOf } from './reserve-space.ts'
import { changesOfRuns, type Marks } from './run-scan.ts'
import type { Run, RunList } from './runs.ts'
import { splitOffStretches } from './stretches.ts'

/** Changes to one tree of the file. */
export type TreeChanges = { readonly tree: Tree; readonly changes: Changes }

/** Fewer changes cost the tree too little to keep them beside it. */
const RUN_CHANGES_MIN = 1_024
/** Neighbours among a round's changes that are looked at. */
const SAMPLES = 64
/** With so many changes for each page of it, the tree is the place for them. */
const CHANGES_PER_PAGE = 4
/** Of one step: LMDB holds the pages that change in memory, and the log's syncs wait while they are written. */
const STEP = { changes: 4_096, bytes: 1024 * 1024 }
/** Where merging is behind, a round may come between any two steps: each must take away what that brings. */
const LARGE_STEP = { changes: 16_384, bytes: 32 * 1024 * 1024 }
/** When the disk has no space for the worst case of a usual one. */
const SMALL_STEP = { changes: 256, bytes: 128 * 1024 }
/** So many deletions in a row are a gap: whoever reads across it passes each of them, until they are merged. … */
const GAP_KEYS = 64
/** … That is done when so many are in gaps: a tenth of a second to pass, where a million would cost an election. */
const GAPS_KEYS_MAX = 65_536
/** Greater than every key. */
const END = '\xff'.repeat(2_000)

/** One step of merging, to be written in one transaction. */
export type Step = { readonly parts: readonly TreeChanges[]; readonly onWritten: () => void }

type Merging = { readonly runs: readonly Run[]; readonly marks: Marks; from: ByteString }

/** Of one state. */
export class Merger {
  /** Every run is due, because a deletion frees no page until it is merged. */
  isEager = false
  private readonly file: LmdbFile
  private readonly state: StateNumber
  private readonly options: RunOptions
  private readonly onMerged: () => void
  private merging: Merging | null = null
  /** The main thread still looks into runs that are merged: they count before the tree. */
  private isLookedInto = false
  /** In runs that this process has written, and that no merge has begun with. */
  private keysInGaps = 0

  constructor(parts: {
    readonly file: LmdbFile
    readonly state: StateNumber
    readonly options: RunOptions
    readonly onMerged: () => void
  }) {
    this.file = parts.file
    this.state = parts.state
    this.options = parts.options
    this.onMerged = parts.onMerged
  }

  /**
   * Where a round's changes go; `isCleared`: after all else was cleared. `isRoomShort`: stretches stay in the run, where
   * a deletion needs room for its key and not for two pages. Shards are given away just when a disk is nearly full.
   */
  placed(changes: PackedChanges, isCleared: boolean, isRoomShort = false): readonly TreeChanges[] {
    const { file, state } = this
    const { runs, next } = readRuns(file, state)
    if (this.options.isAlways) return this.asRun(changes, { runs: isCleared ? [] : runs, next })
    const tree = file.states[state]
    const isForTree = isCleared || (!isRoomShort && this.isForTree(changes, runs))
    if (isForTree) return [{ tree, changes: unpacked(changes) }]
    if (this.isLookedInto || isRoomShort) return this.asRun(changes, { runs, next })
    const { stretches, others } = splitOffStretches(changes, { tree, runs, read: this.read })
    if (stretches.keys.length === 0) return this.asRun(changes, { runs, next })
    const isAll = others.keys.length === 0 || this.isForTree(others, runs)
    if (isAll) return [{ tree, changes: unpacked(changes) }]
    return [{ tree, changes: unpacked(stretches) }, ...this.asRun(others, { runs, next })]
  }

  /** The same for a portion of a snapshot. One that is tried again takes its own place, where a run would take another. */
  filled(portion: PackedChanges): readonly TreeChanges[] {
    const list = readRuns(this.file, this.state)
    if (this.options.isAlways || list.runs.length > 0) return this.asRun(portion, list)
    return [{ tree: this.file.states[this.state], changes: unpacked(portion) }]
  }

  private asRun(changes: PackedChanges, { runs, next }: RunList): readonly TreeChanges[] {
    const { file, state } = this
    this.keysInGaps += keysInGapsOf(changes)
    const blocks = Array.from(
      packBlocks(changes),
      (block, index): Change => [blockKey(next + index), block],
    )
    const end = next + blocks.length
    const run = { first: next, end, changes: changes.places.length }
    const entry = runsEntry(state, { runs: [...runs, run], next: end })
    return [
      { tree: file.runs[state], changes: listed(blocks) },
      { tree: file.meta, changes: listed([entry]) },
    ]
  }

  /** To be written when no run of the state counts any more; null: there is none. */
  drop(): TreeChanges | null {
    this.merging = null
    const { runs, next } = readRuns(this.file, this.state)
    const entry = runsEntry(this.state, { runs: [], next })
    return runs.length === 0 ? null : { tree: this.file.meta, changes: listed([entry]) }
  }

  /** Null when there is not enough to merge. */
  step(isSmall = false): Step | null {
    const merging = this.merging ?? this.begin()
    if (merging === null) return null
    this.merging = merging
    const { file, state, read } = this
    const changes: Change[] = []
    const usual = this.isBehind ? LARGE_STEP : STEP
    const most = isSmall ? SMALL_STEP : usual
    let bytes = 0
    const blocks = { read, marks: merging.marks }
    for (const change of changesOfRuns(merging.runs, blocks, { from: merging.from, to: END })) {
      const [key, value] = change
      changes.push(change)
      bytes += value?.length ?? 0
      if (changes.length < most.changes && bytes < most.bytes) continue
      return {
        parts: [{ tree: file.states[state], changes: listed(changes) }],
        onWritten: () => {
          merging.from = `${key}\0`
        },
      }
    }
    const part = { tree: file.states[state], changes: listed(changes) }
    const { runs, next } = readRuns(file, state)
    const rest = runsEntry(state, { runs: runs.slice(merging.runs.length), next })
    return {
      parts: [part, { tree: file.meta, changes: listed([rest]) }],
      onWritten: () => {
        this.merging = null
        this.isLookedInto = true
        this.onMerged()
      },
    }
  }

  /** So many runs that merging them cannot wait. */
  get isBehind(): boolean {
    return readRuns(this.file, this.state).runs.length >= 2 * this.options.most
  }

  /** The main thread looks into the tree for what was merged. */
  forget(): void {
    this.isLookedInto = false
  }

  /** Keys of blocks that nobody looks for any more. */
  leftovers(limit: number): readonly ByteString[] {
    if (this.isLookedInto) return []
    const { runs, next } = readRuns(this.file, this.state)
    const end = blockKey(runs[0]?.first ?? next)
    return [...this.file.runs[this.state].getKeys({ start: blockKey(0), end, limit })]
  }

  private readonly read = (number: number): Buffer =>
    foundBlock(this.file.runs[this.state].getBinaryFast(blockKey(number)))

  private begin(): Merging | null {
    if (this.isLookedInto) return null
    const { runs } = readRuns(this.file, this.state)
    const changes = runs.reduce((sum, run) => sum + run.changes, 0)
    const { isAlways, most } = this.options
    const { leafPages } = statsOf(this.file.states[this.state])
    const isWorth = !isAlways && changes >= CHANGES_PER_PAGE * leafPages
    const isDue = runs.length >= most || isWorth || this.keysInGaps >= GAPS_KEYS_MAX
    if (!(isDue || this.isEager) || runs.length === 0) return null
    this.keysInGaps = 0
    return { runs, marks: new Map(), from: '\0' }
  }

  /** Whether the changes share the tree's pages well enough to go there at once. */
  private isForTree({ keys }: PackedChanges, runs: readonly Run[]): boolean {
    if (runs.length > 0 || this.isLookedInto) return false
    if (keys.length < RUN_CHANGES_MIN) return true
    const tree = this.file.states[this.state]
    const { entries, leafPages } = statsOf(tree)
    const perPage = entries / Math.max(1, leafPages)
    const limit = Math.max(1, Math.round(perPage / CHANGES_PER_PAGE))
    let near = 0
    for (let sample = 0; sample < SAMPLES; sample++) {
      // At random: even steps may meet each shard at its end.
      const index = Math.floor(Math.random() * (keys.length - 1))
      const [start = '', end = ''] = keys.slice(index, index + 2)
      if ([...tree.getKeys({ start, end, limit })].length < limit) near += 1
    }
    return 2 * near >= SAMPLES
  }
}

function keysInGapsOf({ bytes, places }: PackedChanges): number {
  let keys = 0
  let inRow = 0
  for (const at of places) {
    inRow = isDeletedAt(bytes, at) ? inRow + 1 : 0
    if (inRow >= GAP_KEYS) keys += inRow === GAP_KEYS ? inRow : 1
  }
  return keys
}
