// Reads the flushed part of the store's state, in the main thread. That part is an LMDB tree,
// overlaid with sorted runs: batches of newer changes that are not yet merged into it (runs.ts).

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { LARGE_VALUE_BYTES, type StoreRange, ValueHead } from '../../base/store.ts'
import { copyOf, findInBlock, hashOf } from './block.ts'
import {
  blockKey,
  foundBlock,
  holdFile,
  type LmdbFile,
  readRuns,
  type StateNumber,
} from './file.ts'
import { type ChangeCursor, MergedCursor, type StorePage } from './merged-cursor.ts'
import { RunIndex } from './run-index.ts'
import { cursorsOfRuns, type Marks } from './run-scan.ts'
import { NO_RUNS } from './runs.ts'
import { type Held, TreeScan } from './tree-scan.ts'

/**
 * The most ranges whose scan positions are cached, which takes up to 5 MB. Listing keys scans one
 * range per shard.
 */
const MARKED_RANGES = 256

/** Compacting one change costs about as much as searching this many runs for the start of a range. */
const SEARCHES_PER_CHANGE = 1
/** Or as much as a scan's passing this many changes of a run, with the look-ups of their rows. */
const PASSES_PER_CHANGE = 5

export class LmdbBase {
  /** The changes in all runs, as of the last `refresh`. */
  unmergedChanges = 0
  private readonly file: LmdbFile
  private readonly state: StateNumber
  private readonly index: RunIndex
  /** The read transaction of a snapshot, or null to read the latest commit. */
  private readonly held: Held | null
  private list = NO_RUNS
  /** Cached scan positions, keyed by the end of the range, which all its pages share. */
  private marks = new Map<ByteString, Marks>()

  /** What the runs have cost scans since the last compaction, in changes that it would compact. */
  private scanCost = 0

  /** `index` may already cover some of the state's runs; the others are indexed here. */
  constructor(
    file: LmdbFile,
    state: StateNumber,
    index = new RunIndex(),
    held: Held | null = null,
  ) {
    this.file = file
    this.state = state
    this.index = index
    this.held = held
    if (held === null) this.refresh()
  }

  /**
   * Rereads the list of runs and indexes the new ones. Call it after a flush or a compaction, once
   * the read transaction has been reset.
   */
  refresh(): void {
    const [oldest] = this.list.runs
    this.list = readRuns(this.file, this.state)
    if (this.list.runs[0]?.first !== oldest?.first) {
      this.marks = new Map()
      this.scanCost = 0
    }
    this.unmergedChanges = this.list.runs.reduce((sum, { changes }) => sum + changes, 0)
    this.index.follow(this.list, this.read)
  }

  /**
   * Counts a scan, which searches every run however short it is. Returns true each time the runs
   * have cost scans as much as a compaction would.
   */
  countScan(): boolean {
    this.scanCost += this.list.runs.length / SEARCHES_PER_CHANGE
    if (this.scanCost <= this.unmergedChanges) return false
    this.scanCost = 0
    return true
  }

  get(key: ByteString): Uint8Array | undefined {
    if (this.held !== null) return this.page({ from: key, to: `${key}\0` }, 1).entries[0]?.[1]
    const view = this.viewOf(key)
    return view === undefined ? undefined : copyOf(view)
  }

  /** Like `get`, but copies only the head of a large value. */
  findHead(key: ByteString): Uint8Array | ValueHead | undefined {
    assert(this.held === null, 'a snapshot is read by whole values')
    const view = this.viewOf(key)
    if (view === undefined) return undefined
    return view.length < LARGE_VALUE_BYTES ? copyOf(view) : new ValueHead(view, view.length)
  }

  /** The key's value in the library's buffer, which the next read overwrites. */
  private viewOf(key: ByteString): Buffer | undefined {
    const { runs, next } = this.list
    const tree = this.file.states[this.state]
    if (runs.length === 0) return tree.getBinaryFast(key)
    const hash = hashOf(key)
    let number = this.index.find(hash, next)
    while (number !== null) {
      const value = findInBlock(this.read(number), key, hash)
      if (value !== undefined) return value ?? undefined
      number = this.index.find(hash, number)
    }
    return tree.getBinaryFast(key)
  }

  page(range: StoreRange, limit: number): StorePage {
    return new MergedCursor(this.cursors(range), range).page(limit)
  }

  /**
   * The cursors of the tree and the runs, oldest first. Unless this is a snapshot, they must be
   * finished within one event-loop turn.
   */
  cursors(range: StoreRange): ChangeCursor[] {
    const { read, index, onPassed } = this
    const tree = new TreeScan(this.file.views[this.state], this.held, range)
    if (this.list.runs.length === 0) return [tree]
    const blocks = { read, near: index.near.bind(index), marks: this.marksOf(range), onPassed }
    return [tree, ...cursorsOfRuns(this.list.runs, blocks, range)]
  }

  private marksOf({ to, isReverse }: StoreRange): Marks | undefined {
    // Marks are positions of forward scans.
    if (isReverse) return undefined
    const known = this.marks.get(to)
    if (known !== undefined) return known
    if (this.marks.size >= MARKED_RANGES) this.marks.clear()
    const marks: Marks = new Map()
    this.marks.set(to, marks)
    return marks
  }

  /** Returns a snapshot that later flushes do not affect, valid until `release`. */
  hold(): { readonly base: LmdbBase; readonly release: () => void } {
    if (this.held !== null) return { base: this, release: () => {} }
    const { transaction, release } = holdFile(this.file)
    const base = new LmdbBase(this.file, this.state, this.index, { transaction })
    base.list = this.list
    base.marks = this.marks
    return { base, release }
  }

  private readonly onPassed = (changes: number): void => {
    this.scanCost += changes / PASSES_PER_CHANGE
  }

  private readonly read = (number: number): Buffer => {
    const blocks = this.file.runs[this.state]
    const key = blockKey(number)
    return foundBlock(this.held ? blocks.get(key, this.held) : blocks.getBinaryFast(key))
  }
}
