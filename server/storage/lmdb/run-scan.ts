// Scans a range across all sorted runs (runs.ts): a k-way merge that reads each block once. Callers
// read a long range in pages, and cursor positions (*marks*) are cached between pages. If many keys
// are deleted, searching every run for every page would take seconds, longer than an election
// timeout.

import type { ByteString } from '../../base/bytes.ts'
import { precedes, type StoreRange } from '../../base/store.ts'
import { compareIn, copyOf, countOf, keyIn, valueIn } from './block.ts'
import type { Change } from './change.ts'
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
}

/**
 * A position in a run: its first key at or after `from` is `key`, in block `number` at `index`.
 * Runs are immutable, so a mark stays valid.
 */
type Mark = {
  readonly from: ByteString
  readonly key: ByteString | null
  readonly number: number
  readonly index: number
}

/**
 * Where the last page began in a run, and how far it read. A key listing uses only part of a page,
 * so it usually resumes at `begun`. Copying or deleting a shard uses the whole page, and resumes at
 * `reached`.
 */
type PageMarks = { readonly begun: Mark; reached: Mark }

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
  const { from, to, isReverse = false } = range
  // The cursors, sorted by next key; for equal keys, the newest run comes first.
  const cursors: RunCursor[] = []
  const add = (cursor: RunCursor): void => {
    const { key } = cursor
    if (key === null || (isReverse ? key < from : key >= to)) return
    cursors.splice(indexFor(cursors, cursor, key, range), 0, cursor)
  }
  for (const [age, run] of runs.entries()) {
    const cursor = new RunCursor(run, age, blocks)
    add(isReverse ? cursor.seekBefore(to) : cursor.seek(from))
  }
  let last: ByteString | null = null
  for (let cursor = cursors.shift(); cursor !== undefined; cursor = cursors.shift()) {
    const { key } = cursor
    if (key !== null && key !== last) {
      last = key
      yield [key, cursor.value]
    }
    if (isReverse) cursor.retreat()
    else cursor.advance()
    add(cursor)
  }
}

/** A read position in one run. */
class RunCursor {
  /** The run's position in the list: higher is newer. */
  readonly age: number
  /** The key of the next change, or null at the end. */
  key: ByteString | null = null
  private readonly run: Run
  private readonly blocks: Blocks
  /** The number of the current block. */
  private number = 0
  /** A copy of the current block, or null until one is needed. */
  private opened: Buffer | null = null
  private index = 0
  private pageMarks: PageMarks | null = null

  constructor(run: Run, age: number, blocks: Blocks) {
    this.run = run
    this.age = age
    this.blocks = blocks
  }

  /**
   * The current change's value, or null for a deletion. It is a view on a private copy of the
   * block, so it stays valid.
   */
  get value(): Buffer | null {
    return valueIn(this.block, this.index)
  }

  /** Moves to the first change at or after `from`. */
  seek(from: ByteString): this {
    const { marks } = this.blocks
    const last = marks?.get(this.run.first) ?? null
    this.pageMarks = last
    if (last !== null && this.resumeAt(last.begun, from)) return this
    if (last === null || !this.resumeAt(last.reached, from)) this.search(from)
    if (marks === undefined) return this
    const begun = this.markFrom(from)
    this.pageMarks = { begun, reached: begun }
    marks.set(this.run.first, this.pageMarks)
    return this
  }

  /** Moves to the last change before `to`. */
  seekBefore(to: ByteString): this {
    this.search(to)
    this.retreat()
    return this
  }

  /** Moves to the previous change. */
  retreat(): void {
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
    const isKnown = mark.from <= from && (mark.key === null || from <= mark.key)
    if (!isKnown) return false
    this.key = mark.key
    this.number = mark.number
    this.index = mark.index
    return true
  }

  private markFrom(from: ByteString): Mark {
    return { from, key: this.key, number: this.number, index: this.index }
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

  advance(): void {
    const passed = this.key
    this.index += 1
    this.readKey()
    if (this.pageMarks !== null) this.pageMarks.reached = this.markFrom(`${passed}\0`)
  }

  private readKey(): void {
    if (this.index === countOf(this.block)) {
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

function indexFor(
  cursors: readonly RunCursor[],
  { age }: RunCursor,
  key: ByteString,
  range: StoreRange,
): number {
  let low = 0
  let high = cursors.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const other = cursors[middle]
    const otherKey = other?.key ?? ''
    const isBefore = precedes(range, otherKey, key) || (otherKey === key && (other?.age ?? 0) > age)
    if (isBefore) low = middle + 1
    else high = middle
  }
  return low
}
