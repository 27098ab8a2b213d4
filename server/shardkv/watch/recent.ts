// A bounded in-memory history of the changes that this replica has applied, for watches. A shard's
// versions have no gaps, whichever group serves it. So a reader can detect a missing change, and
// look for it in another group's history.
//
// Changes are stored as bytes in a few large chunks. As long-lived objects, their garbage
// collection would take a fifth of a put's CPU time.

import { type ByteString, writeByteString, writeSlice, writeU32 } from '../../base/bytes.ts'
import { isRow, ROW_MARK } from '../../base/keyspace-rows.ts'
import { RECENT_BYTES } from '../../base/limits.ts'
import type { Journal } from '../backup/journal.ts'
import type { Versioned } from '../layout.ts'

export type Change = {
  readonly shard: number
  readonly version: number
  readonly key: ByteString
  /** Null: the key was deleted. */
  readonly value: Uint8Array | null
  /** The key was deleted because its TTL ran out. */
  readonly isExpired?: boolean
}

type ChangeListener = { onChange(key: ByteString, isExpired: boolean): void }

type AppliedChange = {
  readonly shard: number
  readonly key: ByteString
  readonly version: number
  readonly next: Versioned | null
  readonly isExpired: boolean
}

/**
 * The positions of one shard's consecutive changes, from version `first` on. The oldest may already
 * be forgotten.
 */
type Run = { first: number; positions: number[] }

/** The size of a chunk. A larger change gets a chunk of its own. */
const CHUNK_BYTES = 256 * 1024
/**
 * The layout of a change, with sizes in bytes:
 * value length (4; DELETED for a deletion) | key length (2) | isExpired (1) | key | value
 */
const HEAD_BYTES = 7
const DELETED = 0xffffffff
const NONE: readonly Change[] = []

/** A row's empty change weighs as much as a small native one, or a reply could hold a million. */
const ROW_WEIGHT = 64

/** What a change counts towards the size limit of a reply. */
export function weightOf({ key, value }: Change): number {
  return isRow(key) ? ROW_WEIGHT : key.length + (value?.length ?? 0)
}

export class RecentChanges {
  /** A change was added since feeds.ts last reset this flag. */
  hasNews = false
  /** The backup journal, which gets every change too. */
  readonly journal: Journal | null
  /** The views of snapshot reads, which get the key of every change. */
  private readonly views: ChangeListener | null
  /** shard → one run for each period in which the shard was served here, oldest first. */
  private readonly runs = new Map<number, Run[]>()
  /** The chunks, oldest first. A position is a chunk's number times CHUNK_BYTES, plus an offset. */
  private readonly chunks: Buffer[] = []
  /** The number of the oldest chunk. */
  private firstChunk = 0
  /** The offset of the free space in the newest chunk. */
  private end = CHUNK_BYTES
  private bytes = 0

  constructor(journal: Journal | null = null, views: ChangeListener | null = null) {
    this.journal = journal
    this.views = views
  }

  add(change: AppliedChange): void {
    const { shard, version, key, next, isExpired } = change
    this.journal?.onWrite(shard, key, version, next)
    // A keyspace's row leaves an empty change, since watches need consecutive versions.
    if (isRow(key)) return this.append({ shard, version, key: ROW_MARK, next: null, isExpired })
    this.views?.onChange(key, isExpired)
    this.append(change)
  }

  private append({ shard, version, key, next, isExpired }: AppliedChange): void {
    const size = next?.size ?? 0
    const position = this.allocate(HEAD_BYTES + key.length + size)
    const chunk = this.chunks.at(-1) ?? Buffer.alloc(0)
    let at = position % CHUNK_BYTES
    at = writeU32(chunk, at, next === null ? DELETED : size)
    chunk[at++] = key.length
    chunk[at++] = key.length >>> 8
    chunk[at++] = isExpired ? 1 : 0
    at = writeByteString(chunk, at, key)
    if (next !== null) writeSlice(chunk, at, next)
    const runs = this.runs.get(shard) ?? []
    const run = runs.at(-1)
    if (run !== undefined && endOf(run) === version) run.positions.push(position)
    else {
      // The shard has returned, and another group has the changes in between. If its version has
      // gone backwards, the earlier runs are invalid.
      const earlier = run !== undefined && endOf(run) < version ? runs : []
      this.runs.set(shard, [...earlier, { first: version, positions: [position] }])
    }
    this.hasNews = true
  }

  /** The changes after `version`, up to the first gap; null: the next one is not known here. */
  after(shard: number, version: number): Iterable<Change> | null {
    const runs = this.runs.get(shard)
    if (runs === undefined) return null
    const run = runs.find(one => version + 1 < endOf(one))
    if (run === undefined) return NONE
    if (version + 1 < run.first) return null
    const isForgotten = this.isForgotten(run.positions[version + 1 - run.first])
    return isForgotten ? null : this.from(shard, run, version + 1)
  }

  private isForgotten(position: number | undefined): boolean {
    return position !== undefined && position < this.firstChunk * CHUNK_BYTES
  }

  private *from(shard: number, { first, positions }: Run, begin: number): Generator<Change> {
    for (let version = begin; version < first + positions.length; version++) {
      yield this.read(shard, version, positions[version - first] ?? 0)
    }
  }

  /** Decodes the change at `position`. Copies the value, because the chunk may soon be reused. */
  private read(shard: number, version: number, position: number): Change {
    const chunk =
      this.chunks[Math.floor(position / CHUNK_BYTES) - this.firstChunk] ?? Buffer.alloc(0)
    const start = position % CHUNK_BYTES
    const size = chunk.readUInt32LE(start)
    const keyAt = start + HEAD_BYTES
    const valueAt = keyAt + chunk.readUInt16LE(start + 4)
    const key = chunk.toString('latin1', keyAt, valueAt)
    const value = size === DELETED ? null : Buffer.from(chunk.subarray(valueAt, valueAt + size))
    const change = { shard, version, key, value }
    return chunk[start + 6] === 1 ? { ...change, isExpired: true } : change
  }

  private allocate(length: number): number {
    if (this.end + length > CHUNK_BYTES) this.addChunk(length)
    const position = (this.firstChunk + this.chunks.length - 1) * CHUNK_BYTES + this.end
    this.end += length
    return position
  }

  private addChunk(length: number): void {
    let next: Buffer | null = null
    while (this.bytes + Math.max(length, CHUNK_BYTES) > RECENT_BYTES) {
      const oldest = this.forgetOldest()
      if (oldest.length === CHUNK_BYTES && length <= CHUNK_BYTES) next = oldest
    }
    next ??= Buffer.allocUnsafeSlow(Math.max(length, CHUNK_BYTES))
    this.chunks.push(next)
    this.bytes += next.length
    this.end = 0
  }

  private forgetOldest(): Buffer {
    const [oldest = Buffer.alloc(0)] = this.chunks.splice(0, 1)
    this.bytes -= oldest.length
    this.firstChunk += 1
    for (const [shard, runs] of this.runs) {
      while (runs[0] !== undefined && this.isForgotten(runs[0].positions.at(-1))) runs.shift()
      const [run] = runs
      if (run === undefined) this.runs.delete(shard)
      // Trim only when a quarter is forgotten, since trimming copies the rest.
      else if (this.isForgotten(run.positions[run.positions.length >> 2])) {
        const kept = run.positions.findIndex(position => !this.isForgotten(position))
        run.positions = run.positions.slice(kept)
        run.first += kept
      }
    }
    return oldest
  }
}

/** The version after the run's last. */
function endOf({ first, positions }: Run): number {
  return first + positions.length
}
