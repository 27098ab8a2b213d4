// The cursors of a range in the sorted runs (runs.ts), which read each block once. Callers read a
// long range in pages, and cursor positions (*marks*) are cached between pages. If many keys are
// deleted, searching every run for every page would take seconds, longer than an election timeout.

import { asBuffer, type ByteString } from '../../base/bytes.ts'
import type { StoreRange } from '../../base/store.ts'
import { compareIn, copyOf, countOf, keyIn, loadValue } from './block.ts'
import type { Change } from './change.ts'
import { type ChangeCursor, MergedCursor, type ValueSlot } from './merged-cursor.ts'
import type { ReadBlock, Run } from './runs.ts'

export type Blocks = {
  readonly read: ReadBlock
  /**
   * Narrows the search for a key within a run (`RunIndex.near`). By default the whole run is
   * searched.
   */
  readonly near?: (run: Run, key: ByteString) => Run
  /** The cached positions of this range. The scan reads and updates them. */
  readonly marks?: Marks | undefined
  /** A forward scan has reached the end of a block with this many changes. */
  readonly onPassed?: (changes: number) => void
}

/**
 * A position in a run: its first key at or after `from` is `key`, in block `number` at `index`.
 * With `isAfter`, it is the first key after `from`. Runs are immutable, so a mark stays valid.
 */
type Mark = {
  from: ByteString
  isAfter: boolean
  key: ByteString | null
  number: number
  index: number
}

/**
 * Where the last page began in a run, and how far it read. A key listing uses only part of a page,
 * so it usually resumes at `begun`. Copying or deleting a shard uses the whole page, and resumes at
 * `reached`.
 */
type PageMarks = { readonly begun: Mark; readonly reached: Mark }

/** The positions of one paged range, keyed by each run's first block. */
export type Marks = Map<number, PageMarks>

/**
 * Yields the newest change of each key, in the range's direction. `runs` is oldest first. The
 * blocks must not change during the scan.
 */
export function* changesOfRuns(
  runs: readonly Run[],
  blocks: Blocks,
  range: StoreRange,
): Generator<Change> {
  const cursor = new MergedCursor(cursorsOfRuns(runs, blocks, range), range)
  while (cursor.nextChange()) yield [cursor.key, cursor.isDeleted ? null : asBuffer(cursor.value)]
}

export function cursorsOfRuns(
  runs: readonly Run[],
  blocks: Blocks,
  range: StoreRange,
): ChangeCursor[] {
  return runs.map(run => new RunCursor(run, blocks, range))
}

/** A read position in one run. */
class RunCursor implements ChangeCursor {
  /** The key of the next change, or null at the end. */
  key: ByteString | null = null
  private readonly run: Run
  private readonly blocks: Blocks
  /** The number of the current block. */
  private number = 0
  /** A copy of the current block, or null until one is needed. */
  private opened: Buffer | null = null
  private index = 0
  private readonly isReverse: boolean
  /** The cached mark that follows this cursor. */
  private reached: Mark | null = null

  constructor(run: Run, blocks: Blocks, { from, to, isReverse = false }: StoreRange) {
    this.run = run
    this.blocks = blocks
    this.isReverse = isReverse
    if (isReverse) this.seekBefore(to)
    else this.seek(from)
  }

  /** The value lies in a private copy of the block, so it stays valid. */
  load(slot: ValueSlot): boolean {
    return loadValue(this.block, this.index, slot)
  }

  advance(): void {
    if (this.isReverse) return this.retreat()
    const { reached, key: passed } = this
    this.index += 1
    this.readKey()
    if (reached === null || passed === null) return
    reached.from = passed
    reached.isAfter = true
    reached.key = this.key
    reached.number = this.number
    reached.index = this.index
  }

  /** Moves to the first change at or after `from`. */
  private seek(from: ByteString): void {
    const { marks } = this.blocks
    const last = marks?.get(this.run.first) ?? null
    this.reached = last?.reached ?? null
    if (last !== null && this.resumeAt(last.begun, from)) return
    if (last === null || !this.resumeAt(last.reached, from)) this.search(from)
    if (marks === undefined) return
    this.reached = this.markFrom(from)
    marks.set(this.run.first, { begun: this.markFrom(from), reached: this.reached })
  }

  /** Moves to the last change before `to`. */
  private seekBefore(to: ByteString): void {
    this.search(to)
    this.retreat()
  }

  /** Moves to the previous change. */
  private retreat(): void {
    const { read } = this.blocks
    if (this.index === 0) {
      this.key = null
      if (this.number === this.run.first) return
      this.open(this.number - 1)
      this.index = countOf(read(this.number))
    }
    this.index -= 1
    this.key = keyIn(this.opened ?? read(this.number), this.index)
  }

  /** Moves to a cached position. Returns false if the mark does not cover `from`. */
  private resumeAt(mark: Mark, from: ByteString): boolean {
    const hasPassed = mark.isAfter ? mark.from < from : mark.from <= from
    const isKnown = hasPassed && (mark.key === null || from <= mark.key)
    if (!isKnown) return false
    this.key = mark.key
    this.number = mark.number
    this.index = mark.index
    return true
  }

  private markFrom(from: ByteString): Mark {
    return { from, isAfter: false, key: this.key, number: this.number, index: this.index }
  }

  private search(key: ByteString): void {
    const { run, blocks } = this
    this.open(blockOf(blocks.near?.(run, key) ?? run, blocks.read, key))
    // The block is not copied yet, since most runs contribute nothing to a page.
    const view = blocks.read(this.number)
    this.index = indexIn(view, key)
    if (this.index < countOf(view)) this.key = keyIn(view, this.index)
    else if (this.number + 1 < run.end) {
      this.open(this.number + 1)
      this.key = keyIn(blocks.read(this.number), 0)
    }
  }

  private readKey(): void {
    if (this.index === countOf(this.block)) {
      this.blocks.onPassed?.(this.index)
      if (this.number + 1 === this.run.end) {
        this.key = null
        return
      }
      this.open(this.number + 1)
    }
    this.key = keyIn(this.block, this.index)
  }

  private open(number: number): void {
    this.number = number
    this.index = 0
    this.opened = null
  }

  private get block(): Buffer {
    this.opened ??= copyOf(this.blocks.read(this.number))
    return this.opened
  }
}

/** The last block whose first key is at most `key`, or else the first block. */
function blockOf({ first, end }: Run, read: ReadBlock, key: ByteString): number {
  let low = first
  let high = end
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2)
    if (compareIn(read(middle), 0, key) <= 0) low = middle
    else high = middle
  }
  return low
}

/** The index of the first change at or after `key`. */
function indexIn(block: Buffer, key: ByteString): number {
  let low = 0
  let high = countOf(block)
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareIn(block, middle, key) < 0) low = middle + 1
    else high = middle
  }
  return low
}
