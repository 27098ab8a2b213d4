// In which blocks (block.ts) a key may be, by the hash of the key: 8 bytes for each, and as much
// again unused. It grows by whole tables, for making one larger would take as long as filling it.
// Beside it the first keys of some blocks, and the heads of all (heads.ts): a range begins in each of up to 256 runs,
// and a search there would read ten blocks.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { countOf, firstKeyOf, hashAt } from './block.ts'
import { blocksAround, headOf } from './heads.ts'
import type { ReadBlock, Run, RunList } from './runs.ts'

/** Open addressing. */
type Table = {
  /** Blocks are counted from here, plus 1: 0 is an empty place. */
  readonly first: number
  /** Place → hash, block: side by side, since both are far from the processor. */
  readonly pairs: Uint32Array
  size: number
}

/** What one thread can give to another. */
export type IndexParts = {
  readonly tables: readonly Table[]
  readonly fences: ReadonlyMap<number, ByteString>
  readonly heads: ReadonlyMap<number, Float64Array>
  readonly first: number
  readonly end: number
}

const NOTHING: IndexParts = { tables: [], fences: new Map(), heads: new Map(), first: 0, end: 0 }

const PLACES_MIN = 2 ** 12
const PLACES_MAX = 2 ** 21
const GROWTH = 8
/** Blocks from one fence to the next. */
const FENCE = 8

export class RunIndex {
  /** Newest first. */
  private tables: Table[]
  /** Number of a block, in units of FENCE → its first key. In order. */
  private readonly fences: Map<number, ByteString>
  /** By the first block of their run. */
  private readonly heads: Map<number, Float64Array>
  /** Blocks before this one are forgotten. */
  private first: number
  /** The block that comes next. */
  private end: number

  constructor({ tables, fences, heads, first, end } = NOTHING) {
    this.tables = [...tables]
    this.fences = new Map(fences)
    this.heads = new Map(heads)
    this.first = first
    this.end = end
  }

  /** Not to be used any more once the other thread has them. */
  get parts(): IndexParts {
    const { tables, fences, heads, first, end } = this
    return { tables, fences, heads, first, end }
  }

  /** Adds what is new in a list of runs, and forgets what is not in it. */
  follow({ runs, next }: RunList, read: ReadBlock): void {
    this.forgetBefore(runs[0]?.first ?? next)
    for (const run of runs) if (run.first >= this.end) this.add(run, read)
  }

  /** Runs are added in the order of their blocks. */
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

  /** The part of a run in which the last block lies that begins with this key or one before it. */
  near(run: Run, key: ByteString): Run {
    const heads = this.heads.get(run.first)
    if (heads === undefined) return run // it is merged: a held state has it still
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
    let places = Math.max(PLACES_MIN, Math.min(PLACES_MAX, GROWTH * known))
    while (places < 2 * count) places *= 2
    const table = { first, pairs: new Uint32Array(2 * places), size: 0 }
    this.tables.unshift(table)
    return table
  }
}
