// What all runs say of a range, in the order of the keys, at the cost of reading each of their blocks once. A page at
// a time, with a search in every run for each, takes seconds where many keys are deleted: longer than an election.

import type { ByteString } from '../../base/bytes.ts'
import type { StoreRange } from '../../base/store.ts'
import { compareIn, copyOf, countOf, keyIn, valueIn } from './block.ts'
import type { Change } from './change.ts'
import type { ReadBlock, Run } from './runs.ts'

export type Blocks = {
  readonly read: ReadBlock
  /** The part of a run in which the last block lies that begins with this key or one before it. Default: all of it. */
  readonly near?: (run: Run, key: ByteString) => Run
  /** Read, and added to. */
  readonly marks?: Marks
}

/** From `from` on, the run's next key is `key`, at this place. Runs never change. */
type Mark = {
  readonly from: ByteString
  readonly key: ByteString | null
  readonly number: number
  readonly index: number
}

/**
 * Where the last page began in a run, and how far it has read. A list uses a part of what it reads, and goes on at the
 * first in most runs; a copy or a sweep uses all, and goes on at the second.
 */
type Visit = { readonly begun: Mark; reached: Mark }

/** Of a range that is read page by page, by the first block of each run. */
export type Marks = Map<number, Visit>

/** Of each key the newest change; the oldest run comes first. The blocks must stay as they are meanwhile. */
export function* changesOfRuns(
  runs: readonly Run[],
  blocks: Blocks,
  { from, to }: StoreRange,
): Generator<Change> {
  /** By their next keys; of those with the same one, the newest run first. */
  const places: Place[] = []
  const add = (place: Place): void => {
    const { key } = place
    if (key !== null && key < to) places.splice(indexFor(places, place, key), 0, place)
  }
  for (const [age, run] of runs.entries()) add(new Place(run, age, blocks).goTo(from))
  let last: ByteString | null = null
  for (let place = places.shift(); place !== undefined; place = places.shift()) {
    const { key } = place
    if (key !== null && key !== last) {
      last = key
      yield [key, place.value]
    }
    place.goOn()
    add(place)
  }
}

/** How far one run is read. */
class Place {
  readonly age: number
  /** Of the next change; null at the end. */
  key: ByteString | null = null
  private readonly run: Run
  private readonly blocks: Blocks
  private number = 0
  private opened: Buffer | null = null
  private index = 0
  private visit: Visit | null = null

  constructor(run: Run, age: number, blocks: Blocks) {
    this.run = run
    this.age = age
    this.blocks = blocks
  }

  /** A view, which stays as it is. */
  get value(): Buffer | null {
    return valueIn(this.block, this.index)
  }

  /** To the first change whose key is not below. */
  goTo(from: ByteString): this {
    const { marks } = this.blocks
    const last = marks?.get(this.run.first) ?? null
    this.visit = last
    if (last !== null && this.resumeAt(last.begun, from)) return this
    if (last === null || !this.resumeAt(last.reached, from)) this.search(from)
    if (marks === undefined) return this
    const begun = this.markFrom(from)
    this.visit = { begun, reached: begun }
    marks.set(this.run.first, this.visit)
    return this
  }

  /** False: the mark says nothing of this key. */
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
    // Not copied: most runs have nothing for a page.
    const view = blocks.read(this.number)
    this.index = indexIn(view, key)
    if (this.index < countOf(view)) this.key = keyIn(view, this.index)
    else if (this.number + 1 < run.end) {
      this.open(this.number + 1)
      this.key = keyIn(blocks.read(this.number), 0)
    }
  }

  goOn(): void {
    const passed = this.key
    this.index += 1
    this.look()
    if (this.visit !== null) this.visit.reached = this.markFrom(`${passed}\0`)
  }

  private look(): void {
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

/** The last block that begins with this key or one before it; the first one if there is none. */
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

/** Of the first change whose key is not below. */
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

function indexFor(places: readonly Place[], { age }: Place, key: ByteString): number {
  let low = 0
  let high = places.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const other = places[middle]
    const otherKey = other?.key ?? ''
    const isBefore = otherKey < key || (otherKey === key && (other?.age ?? 0) > age)
    if (isBefore) low = middle + 1
    else high = middle
  }
  return low
}
