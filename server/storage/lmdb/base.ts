// A state on disk as the main thread reads it: its tree, and over it the runs that are not merged yet.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { StoreEntry, StoreRange } from '../../base/store.ts'
import { findInBlock, hashOf } from './block.ts'
import {
  blockKey,
  foundBlock,
  holdFile,
  type LmdbFile,
  readRuns,
  type StateNumber,
} from './file.ts'
import { RunIndex } from './run-index.ts'
import { changesOfRuns, type Marks } from './run-scan.ts'
import { NO_RUNS } from './runs.ts'
import { type Held, PAGE_BYTES, TreeScan } from './tree-scan.ts'

const NO_VALUE = new Uint8Array()
/** Ranges whose marks are kept: a list has one in each shard. 5 MB at most. */
const MARKED_RANGES = 256

/** The first entries of a range; there may be more from `rest` on, null: there are none. */
export type BasePage = { readonly entries: readonly StoreEntry[]; readonly rest: ByteString | null }

export class LmdbBase {
  private readonly file: LmdbFile
  private readonly state: StateNumber
  private readonly index: RunIndex
  /** Null: it reads the state as it is now. */
  private readonly held: Held | null
  private list = NO_RUNS
  /** By the end of their range, which all its pages share. */
  private marks = new Map<ByteString, Marks>()

  /** `index`: what is known of its runs already. */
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

  /** To be called when a round has landed or runs were merged, after the reading transaction's reset. */
  refresh(): void {
    const [oldest] = this.list.runs
    this.list = readRuns(this.file, this.state)
    if (this.list.runs[0]?.first !== oldest?.first) this.marks = new Map()
    this.index.follow(this.list, this.read)
  }

  /** It stays as it is. */
  get isHeld(): boolean {
    return this.held !== null
  }

  get unmergedChanges(): number {
    return this.list.runs.reduce((sum, { changes }) => sum + changes, 0)
  }

  get(key: ByteString): Uint8Array | undefined {
    if (this.held !== null) return this.page({ from: key, to: `${key}\0` }, 1).entries[0]?.[1]
    const { runs, next } = this.list
    if (runs.length === 0) return this.file.states[this.state].get(key)
    const hash = hashOf(key)
    let number = this.index.find(hash, next)
    while (number !== null) {
      const value = findInBlock(this.read(number), key, hash)
      if (value !== undefined) return value === null ? undefined : Buffer.from(value)
      number = this.index.find(hash, number)
    }
    return this.file.states[this.state].get(key)
  }

  page(range: StoreRange, limit: number): BasePage {
    const entries: StoreEntry[] = []
    let bytes = 0
    for (const entry of this.scan(range)) {
      entries.push(entry)
      bytes += entry[1].length
      if (entries.length === limit || bytes >= PAGE_BYTES) return { entries, rest: `${entry[0]}\0` }
    }
    return { entries, rest: null }
  }

  /** All of a range, in order; in one go, or while it is held. */
  *scan(range: StoreRange): Generator<StoreEntry> {
    const { read, index } = this
    const near = index.near.bind(index)
    const changes = changesOfRuns(this.list.runs, { read, near, marks: this.marksOf(range) }, range)
    let change = changes.next()
    const tree = new TreeScan(this.file.states[this.state], this.held, range)
    const isForKeys = range.isForKeys === true
    for (;;) {
      // A deletion may be the first of thousands, whose values are never read.
      const page = tree.nextPage(!isForKeys && (change.done === true || change.value[1] !== null))
      if (page.length === 0) break
      for (const [key, found] of page) {
        for (; change.done !== true && change.value[0] < key; change = changes.next()) {
          const [changed, value] = change.value
          if (value !== null) yield [changed, value]
        }
        // A key that was changed comes in its turn.
        if (change.done !== true && change.value[0] === key) continue
        yield [key, found ?? (isForKeys ? NO_VALUE : this.valueInTree(key))]
      }
    }
    for (; change.done !== true; change = changes.next()) {
      const [changed, value] = change.value
      if (value !== null) yield [changed, value]
    }
  }

  private marksOf({ to }: StoreRange): Marks {
    const known = this.marks.get(to)
    if (known !== undefined) return known
    if (this.marks.size >= MARKED_RANGES) this.marks.clear()
    const marks: Marks = new Map()
    this.marks.set(to, marks)
    return marks
  }

  private valueInTree(key: ByteString): Uint8Array {
    const value = this.file.states[this.state].get(key, this.held ?? undefined)
    assert(value !== undefined, 'what is held stays')
    return value
  }

  /** The same for as long as it is held, whatever is written meanwhile. */
  hold(): { readonly base: LmdbBase; readonly release: () => void } {
    if (this.held !== null) return { base: this, release: () => {} }
    const { transaction, release } = holdFile(this.file)
    const base = new LmdbBase(this.file, this.state, this.index, { transaction })
    base.list = this.list
    base.marks = this.marks
    return { base, release }
  }

  private readonly read = (number: number): Buffer => {
    const blocks = this.file.runs[this.state]
    const key = blockKey(number)
    return foundBlock(this.held ? blocks.get(key, this.held) : blocks.getBinaryFast(key))
  }
}
