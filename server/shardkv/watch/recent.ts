// A bounded in-memory history of the changes that this replica has applied, for watches. A shard's
// versions have no gaps, whichever group serves it. So a reader can detect a missing change, and
// look for it in another group's history.
//
// Changes are stored as bytes in a few large chunks. As long-lived objects, their garbage
// collection would take a fifth of a put's CPU time.
//
// A keyspace's row takes a version, but is not stored. It is read back as an empty change.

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
 * One shard's consecutive changes, from version `first` up to `end`, with the version and position
 * of each that is stored. The oldest of those may already be forgotten.
 */
type Run = { first: number; end: number; versions: number[]; positions: number[] }

/** The size of a chunk. A larger change gets a chunk of its own. */
const CHUNK_BYTES = 256 * 1024
/**
 * The layout of a change, with sizes in bytes:
 * value length (4; DELETED for a deletion) | key length (2) | isExpired (1) | key | value
 */
const HEAD_BYTES = 7
const DELETED = 0xffffffff
const NONE: readonly Change[] = []
/** Bounds the empty changes that a reader must pass. No more stored ones fit into the chunks. */
export const VERSIONS_MAX = RECENT_BYTES / (HEAD_BYTES + 1)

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
    this.hasNews = true
    const run = this.extend(shard, version)
    if (isRow(key)) return
    this.views?.onChange(key, isExpired)
    const position = this.store(change)
    run.versions.push(version)
    run.positions.push(position)
  }

  /** Returns the run that now ends with `version`. */
  private extend(shard: number, version: number): Run {
    const runs = this.runs.get(shard) ?? []
    const last = runs.at(-1)
    if (last?.end === version) {
      last.end += 1
      return last
    }
    // The shard has returned, and another group has the changes in between. If its version has
    // gone backwards, the earlier runs are invalid.
    const valid = last !== undefined && last.end < version ? runs : []
    const earlier = valid.filter(({ end }) => version - end < VERSIONS_MAX)
    const run: Run = { first: version, end: version + 1, versions: [], positions: [] }
    this.runs.set(shard, [...earlier, run])
    return run
  }

  /** Returns the change's position. */
  private store({ key, next, isExpired }: AppliedChange): number {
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
    return position
  }

  /** The changes after `version`, up to the first gap; null: the next one is not known here. */
  after(shard: number, version: number): Iterable<Change> | null {
    const runs = this.runs.get(shard)
    if (runs === undefined) return null
    const begin = version + 1
    const run = runs.find(({ end }) => begin < end)
    if (run === undefined) return NONE
    if (begin < Math.max(run.first, run.end - VERSIONS_MAX)) return null
    // Most readers are near the end.
    const index = run.versions.findLastIndex(stored => stored < begin) + 1
    const isForgotten = this.isForgotten(run.positions[index])
    return isForgotten ? null : this.from(shard, run, { begin, index })
  }

  private isForgotten(position: number | undefined): boolean {
    return position !== undefined && position < this.firstChunk * CHUNK_BYTES
  }

  /** `index` is that of the first stored change from version `begin` on. */
  private *from(
    shard: number,
    { end, versions, positions }: Run,
    { begin, index }: { readonly begin: number; readonly index: number },
  ): Generator<Change> {
    for (let version = begin, next = index; version < end; version++) {
      if (versions[next] === version) yield this.read(shard, version, positions[next++] ?? 0)
      else yield { shard, version, key: ROW_MARK, value: null }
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
      for (const run of runs) this.trim(run)
      while (runs[0] !== undefined && runs[0].first === runs[0].end) runs.shift()
      if (runs.length === 0) this.runs.delete(shard)
    }
    return oldest
  }

  /** Trims only when a quarter is forgotten, since trimming copies the rest. */
  private trim(run: Run): void {
    const { versions, positions } = run
    if (!this.isForgotten(positions[positions.length >> 2])) return
    const last = positions.findLastIndex(position => this.isForgotten(position))
    run.first = (versions[last] ?? 0) + 1
    run.versions = versions.slice(last + 1)
    run.positions = positions.slice(last + 1)
  }
}
