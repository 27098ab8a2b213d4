// The in-memory index of a state's sorted runs (runs.ts). For point reads, hash tables map a key's
// hash to the blocks that may hold it, at 8 bytes per slot and at most half full. The index grows
// by adding a table, since rehashing one would take as long as filling it.
//
// For range scans, the index keeps the first six bytes of every block's first key (its *head*,
// heads.ts) and the whole first key of every eighth block (a *fence*). Without them, a scan would
// start with a binary search on disk, of ten blocks in each of up to 256 runs.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { countOf, firstKeyOf, hashAt } from './block.ts'
import { blocksAround, headOf } from './heads.ts'
import type { ReadBlock, Run, RunList } from './runs.ts'

/** A hash table with open addressing. */
type Table = {
  /** The table's first block. A block is stored as `number - first + 1`; 0 marks an empty slot. */
  readonly first: number
  /** Pairs of hash and block, adjacent so that a lookup costs one cache miss. */
  readonly pairs: Uint32Array
  size: number
}

/** The index in a form that can be transferred between threads. */
export type IndexParts = {
  readonly tables: readonly Table[]
  readonly fences: ReadonlyMap<number, ByteString>
  readonly heads: ReadonlyMap<number, Float64Array>
  readonly first: number
  readonly end: number
}

const NOTHING: IndexParts = { tables: [], fences: new Map(), heads: new Map(), first: 0, end: 0 }

const SLOTS_MIN = 2 ** 12
const SLOTS_MAX = 2 ** 21
const GROWTH = 8
/** Blocks from one fence to the next. */
const FENCE = 8

export class RunIndex {
  /** The hash tables, newest first. */
  private tables: Table[]
  /** Block number / FENCE → the block's first key, in block order. */
  private readonly fences: Map<number, ByteString>
  /** A run's first block number → the heads of its blocks. */
  private readonly heads: Map<number, Float64Array>
  /** The first block that is still indexed. */
  private first: number
  /** The next block to index. */
  private end: number

  constructor({ tables, fences, heads, first, end } = NOTHING) {
    this.tables = [...tables]
    this.fences = new Map(fences)
    this.heads = new Map(heads)
    this.first = first
    this.end = end
  }

  /** The index's data, for another thread. Once that is transferred, this index is unusable. */
  get parts(): IndexParts {
    const { tables, fences, heads, first, end } = this
    return { tables, fences, heads, first, end }
  }

  /** Indexes the new runs of the list, and drops those that have left it. */
  follow({ runs, next }: RunList, read: ReadBlock): void {
    this.forgetBefore(runs[0]?.first ?? next)
    for (const run of runs) if (run.first >= this.end) this.add(run, read)
  }

  /** Indexes one run. Runs must be added in the order of their block numbers. */
  private add({ first, end }: Run, read: ReadBlock): void {
    const heads = new Float64Array(end - first)
    for (let number = first; number < end; number++) {
      const block = read(number)
      const key = firstKeyOf(block)
      this.addHashes(number, block)
      heads[number - first] = headOf(key)
      if (number % FENCE === 0) this.fences.set(number / FENCE, key)
    }
    this.heads.set(first, heads)
    this.end = end
  }

  private addHashes(number: number, block: Buffer): void {
    const count = countOf(block)
    const table = this.tableFor(number, count)
    const { first, pairs } = table
    const mask = pairs.length - 1
    for (let index = 0; index < count; index++) {
      const hash = hashAt(block, index)
      let at = (2 * hash) & mask
      while (pairs[at + 1] !== 0) at = (at + 2) & mask
      pairs[at] = hash
      pairs[at + 1] = number - first + 1
    }
    table.size += count
  }

  /** Narrows a run to a span that includes the last block whose first key is at most `key`. */
  near(run: Run, key: ByteString): Run {
    const heads = this.heads.get(run.first)
    // The run is already compacted, but a snapshot still reads it.
    if (heads === undefined) return run
    const around = blocksAround(run, heads, key)
    return around.end - around.first === 1 ? around : this.betweenFences(around, key)
  }

  private betweenFences(run: Run, key: ByteString): Run {
    let { first, end } = run
    let low = Math.ceil(first / FENCE)
    let high = Math.ceil(end / FENCE)
    while (low < high) {
      const middle = (low + high) >>> 1
      const fence = this.fences.get(middle)
      assert(fence !== undefined, 'a run with heads has its fences')
      if (fence <= key) {
        first = middle * FENCE
        low = middle + 1
      } else {
        end = middle * FENCE
        high = middle
      }
    }
    return { ...run, first, end }
  }

  /** The newest block before `below` that may have a key with this hash, or null. */
  find(hash: number, below: number): number | null {
    for (const { first, pairs } of this.tables) {
      const mask = pairs.length - 1
      let newest = -1
      for (let at = (2 * hash) & mask; ; at = (at + 2) & mask) {
        const block = pairs[at + 1] ?? 0
        if (block === 0) break
        const number = first + block - 1
        if (pairs[at] === hash && number < below && number > newest) newest = number
      }
      if (newest >= this.first) return newest
    }
    return null
  }

  forgetBefore(number: number): void {
    this.first = number
    for (const fence of this.fences.keys()) {
      if (fence * FENCE >= number) break
      this.fences.delete(fence)
    }
    for (const first of this.heads.keys()) if (first < number) this.heads.delete(first)
    let end = this.end
    this.tables = this.tables.filter(({ first }) => {
      const isNeeded = end > number
      end = first
      return isNeeded
    })
  }

  private tableFor(first: number, count: number): Table {
    const [newest] = this.tables
    const known = newest === undefined ? 0 : newest.pairs.length / 2
    if (newest !== undefined && 2 * (newest.size + count) <= known) return newest
    let slots = Math.max(SLOTS_MIN, Math.min(SLOTS_MAX, GROWTH * known))
    while (slots < 2 * count) slots *= 2
    const table = { first, pairs: new Uint32Array(2 * slots), size: 0 }
    this.tables.unshift(table)
    return table
  }
}
