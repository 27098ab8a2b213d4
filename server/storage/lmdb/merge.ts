// Compaction, in the writer thread. Decides whether a flush goes into a state's LMDB tree or is
// appended as a sorted run (runs.ts), and merges runs into the tree in steps between flushes. A
// step may safely be lost or repeated, because runs override the tree until their compaction is
// complete.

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

/** A flush with fewer changes is cheap enough to write into the tree. */
const RUN_CHANGES_MIN = 1_024
/** The pairs of adjacent changes that are sampled to estimate a flush's locality. */
const SAMPLES = 64
/** With this many changes per leaf page, writing into the tree is efficient. */
const CHANGES_PER_PAGE = 4
/**
 * Bounds one compaction step: LMDB keeps dirty pages in memory, and the log's syncs wait while they
 * are written.
 */
const STEP = { changes: 4_096, bytes: 1024 * 1024 }
/**
 * The bounds of a step when compaction is behind. A flush may follow every step, so a step must
 * remove as much as a flush adds.
 */
const LARGE_STEP = { changes: 16_384, bytes: 32 * 1024 * 1024 }
/** The bounds of a step when the disk has no space for the worst case of a normal one. */
const SMALL_STEP = { changes: 256, bytes: 128 * 1024 }
/**
 * This many consecutive deletions in a run count as a *gap*. A range scan must step over each of
 * them until they are compacted.
 */
const GAP_KEYS = 64
/**
 * This many deletions in gaps force a compaction. Scanning past them takes 100 ms; a million would
 * stall a leader long enough to cause an election.
 */
const GAPS_KEYS_MAX = 65_536
/**
 * Large values in runs, or deleted by them, force a compaction once they take this much, and as
 * many pages as the tree has leaves or PAGES_PER_CHANGE for each change. Counting only changes
 * would let gigabytes wait beside a tree of many small keys.
 */
const HELD_BYTES_MIN = 32 * 1024 * 1024
const PAGES_PER_CHANGE = 3
/** A key that sorts after every real key. */
const END = '\xff'.repeat(2_000)

/** One compaction step, to be written in one transaction. */
export type Step = { readonly parts: readonly TreeChanges[]; readonly onWritten: () => void }

/** A compaction in progress: its runs, its cached positions in them, and the next key to merge. */
type Merging = { readonly runs: readonly Run[]; readonly marks: Marks; from: ByteString }

/** Decides where each flush of one state is written, and compacts that state's runs. */
export class Merger {
  /**
   * Whether to compact every run at once, to free disk space: a deletion in a run frees no page.
   */
  isEager = false
  private readonly file: LmdbFile
  private readonly state: StateNumber
  private readonly options: RunOptions
  private readonly onMerged: () => void
  private merging: Merging | null = null
  /**
   * Whether the main thread may still read compacted runs, which would hide newer writes to the
   * tree.
   */
  private areMergedRunsRead = false
  /** Whether scans have asked for a compaction since the last one began. */
  private isRequested = false
  /** Deletions in gaps, among the runs written by this process since the last compaction began. */
  private keysInGaps = 0
  /** An estimate of the bytes that those runs delete from the tree. */
  private deletedBytes = 0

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
   * Distributes a flush's changes between the tree and a new run. If `isCleared`, the state is
   * emptied first. If `isSpaceShort`, everything goes into the run, where a deletion needs space
   * for its key instead of two pages. That lets a replica with a nearly full disk delete shards.
   */
  placed(changes: PackedChanges, isCleared: boolean, isSpaceShort = false): readonly TreeChanges[] {
    const { file, state } = this
    const { runs, next } = readRuns(file, state)
    if (this.options.isAlways) return this.asRun(changes, { runs: isCleared ? [] : runs, next })
    const tree = file.states[state]
    const isForTree = isCleared || (!isSpaceShort && this.isForTree(changes, runs))
    if (isForTree) return [{ tree, changes: unpacked(changes) }]
    if (this.areMergedRunsRead || isSpaceShort) return this.asRun(changes, { runs, next })
    const { stretches, others } = splitOffStretches(changes, { tree, runs, read: this.read })
    if (stretches.keys.length === 0) return this.asRun(changes, { runs, next })
    const isAll = others.keys.length === 0 || this.isForTree(others, runs)
    if (isAll) return [{ tree, changes: unpacked(changes) }]
    return [{ tree, changes: unpacked(stretches) }, ...this.asRun(others, { runs, next })]
  }

  /**
   * Decides where a portion of an incoming snapshot is written. The tree is preferred: there a
   * retry overwrites its own keys, whereas it would add a second run.
   */
  filled(portion: PackedChanges): readonly TreeChanges[] {
    const list = readRuns(this.file, this.state)
    if (this.options.isAlways || list.runs.length > 0) return this.asRun(portion, list)
    return [{ tree: this.file.states[this.state], changes: unpacked(portion) }]
  }

  private asRun(changes: PackedChanges, { runs, next }: RunList): readonly TreeChanges[] {
    const { file, state } = this
    this.keysInGaps += keysInGapsOf(changes)
    this.deletedBytes += deletedBytesOf(changes, file.states[state])
    const blocks = Array.from(
      packBlocks(changes),
      (block, index): Change => [blockKey(next + index), block],
    )
    const end = next + blocks.length
    const run = { first: next, end, changes: changes.offsets.length }
    const entry = runsEntry(state, { runs: [...runs, run], next: end })
    return [
      { tree: file.runs[state], changes: listed(blocks) },
      { tree: file.meta, changes: listed([entry]) },
    ]
  }

  /** The change that discards all runs of the state, or null if there are none. */
  drop(): TreeChanges | null {
    this.merging = null
    const { runs, next } = readRuns(this.file, this.state)
    const entry = runsEntry(this.state, { runs: [], next })
    return runs.length === 0 ? null : { tree: this.file.meta, changes: listed([entry]) }
  }

  /** The next compaction step, or null if none is due. */
  step(isSmall = false): Step | null {
    const merging = this.merging ?? this.begin()
    if (merging === null) return null
    this.merging = merging
    const { file, state, read } = this
    const changes: Change[] = []
    const usual = this.isBehind ? LARGE_STEP : STEP
    const limit = isSmall ? SMALL_STEP : usual
    let bytes = 0
    const blocks = { read, marks: merging.marks }
    for (const change of changesOfRuns(merging.runs, blocks, { from: merging.from, to: END })) {
      const [key, value] = change
      changes.push(change)
      bytes += value?.length ?? 0
      if (changes.length < limit.changes && bytes < limit.bytes) continue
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
        this.areMergedRunsRead = true
        this.onMerged()
      },
    }
  }

  /** Whether there are so many runs that compaction must not pause. */
  get isBehind(): boolean {
    return readRuns(this.file, this.state).runs.length >= 2 * this.options.countMax
  }

  /** Makes a compaction due, unless one is under way. */
  request(): void {
    this.isRequested = this.merging === null && !this.areMergedRunsRead
  }

  /** Notes that the main thread has stopped reading the compacted runs. */
  forget(): void {
    this.areMergedRunsRead = false
  }

  /** The keys of blocks that no reader needs and that can be deleted. */
  leftovers(limit: number): readonly ByteString[] {
    if (this.areMergedRunsRead) return []
    const { runs, next } = readRuns(this.file, this.state)
    const end = blockKey(runs[0]?.first ?? next)
    return [...this.file.runs[this.state].getKeys({ start: blockKey(0), end, limit })]
  }

  private readonly read = (number: number): Buffer =>
    foundBlock(this.file.runs[this.state].getBinaryFast(blockKey(number)))

  private begin(): Merging | null {
    if (this.areMergedRunsRead) return null
    const { runs } = readRuns(this.file, this.state)
    const changes = runs.reduce((sum, run) => sum + run.changes, 0)
    const { isAlways, countMax } = this.options
    const { leafPages, pageBytes } = statsOf(this.file.states[this.state])
    const heldPages =
      statsOf(this.file.runs[this.state]).overflowPages + this.deletedBytes / pageBytes
    const heldPagesMax = Math.max(
      HELD_BYTES_MIN / pageBytes,
      Math.min(leafPages, PAGES_PER_CHANGE * changes),
    )
    const isWorth = !isAlways && changes >= CHANGES_PER_PAGE * leafPages
    const isLarge = heldPages >= heldPagesMax
    const isDue = runs.length >= countMax || isWorth || isLarge || this.keysInGaps >= GAPS_KEYS_MAX
    if (!(isDue || this.isEager || this.isRequested) || runs.length === 0) return null
    this.isRequested = false
    this.keysInGaps = 0
    this.deletedBytes = 0
    return { runs, marks: new Map(), from: '\0' }
  }

  /** Whether the changes are few or close enough together to be written directly into the tree. */
  private isForTree({ keys }: PackedChanges, runs: readonly Run[]): boolean {
    if (runs.length > 0 || this.areMergedRunsRead) return false
    if (keys.length < RUN_CHANGES_MIN) return true
    const tree = this.file.states[this.state]
    const { entries, leafPages } = statsOf(tree)
    const perPage = entries / Math.max(1, leafPages)
    const limit = Math.max(1, Math.round(perPage / CHANGES_PER_PAGE))
    let near = 0
    for (let sample = 0; sample < SAMPLES; sample++) {
      // Sample at random: evenly spaced samples could all fall on boundaries between shards.
      const index = Math.floor(Math.random() * (keys.length - 1))
      const [start = '', end = ''] = keys.slice(index, index + 2)
      if ([...tree.getKeys({ start, end, limit })].length < limit) near += 1
    }
    return 2 * near >= SAMPLES
  }
}

/** Estimates from a sample how many bytes of the tree's values the changes delete. */
function deletedBytesOf({ bytes, keys, offsets }: PackedChanges, tree: Tree): number {
  const stride = Math.ceil(keys.length / SAMPLES)
  let sampled = 0
  for (let index = 0; index < keys.length; index += stride) {
    if (isDeletedAt(bytes, offsets[index] ?? 0))
      sampled += tree.getBinaryFast(keys[index] ?? '')?.length ?? 0
  }
  return stride * sampled
}

function keysInGapsOf({ bytes, offsets }: PackedChanges): number {
  let keys = 0
  let inRow = 0
  for (const at of offsets) {
    inRow = isDeletedAt(bytes, at) ? inRow + 1 : 0
    if (inRow >= GAP_KEYS) keys += inRow === GAP_KEYS ? inRow : 1
  }
  return keys
}
