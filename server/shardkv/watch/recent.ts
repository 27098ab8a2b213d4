// The newest changes of keys as this replica has applied them, for those who watch. In memory alone, and bounded. The
// versions of a shard have no gaps, whoever serves it: so anybody can tell whether a change is missing, and from
// which group's memory it has to come.
// They lie as bytes in a few large pieces: as objects, which live long enough to be moved and marked, they would take a
// fifth of the processor time of a put.

import { type ByteString, writeByteString, writeSlice } from '../../base/bytes.ts'
import { RECENT_BYTES } from '../../base/limits.ts'
import type { Journal } from '../backup/journal.ts'
import type { Versioned } from '../keyspace.ts'

export type Change = {
  readonly shard: number
  readonly version: number
  readonly key: ByteString
  /** Null: it was deleted. */
  readonly value: Uint8Array | null
  /** Nobody has deleted it: its time was over. */
  readonly isExpired?: boolean
}

type Applied = {
  readonly shard: number
  readonly key: ByteString
  readonly version: number
  readonly next: Versioned | null
  readonly isExpired: boolean
}

/** Of one shard: where its changes from version `first` on lie, without a gap. The first may be forgotten. */
type Row = { first: number; places: number[] }

/** A larger change has one of its own. */
const PIECE_BYTES = 256 * 1024
/** Length of the value 4, all ones for a deletion | of the key 2 | whether it expired 1 | key | value. */
const HEAD_BYTES = 7
const DELETED = 0xffffffff
const NONE: readonly Change[] = []

export class RecentChanges {
  /** There were changes since somebody looked. */
  hasNews = false
  /** Gets every change too. */
  readonly journal: Journal | null
  /** shard → a row for each time that it was here, oldest first. */
  private readonly rows = new Map<number, Row[]>()
  /** Oldest first. A place is the number of a piece, times its length, and an offset. */
  private readonly pieces: Buffer[] = []
  /** Of the oldest piece. */
  private number = 0
  /** In the newest piece. */
  private end = PIECE_BYTES
  private bytes = 0

  constructor(journal: Journal | null = null) {
    this.journal = journal
  }

  add({ shard, version, key, next, isExpired }: Applied): void {
    this.journal?.onWrite(shard, key, version, next)
    const size = next?.size ?? 0
    const place = this.room(HEAD_BYTES + key.length + size)
    const piece = this.pieces.at(-1) ?? Buffer.alloc(0)
    let at = place % PIECE_BYTES
    at = piece.writeUInt32LE(next === null ? DELETED : size, at)
    at = piece.writeUInt16LE(key.length, at)
    at = piece.writeUInt8(isExpired ? 1 : 0, at)
    at = writeByteString(piece, at, key)
    if (next !== null) writeSlice(piece, at, next)
    const rows = this.rows.get(shard) ?? []
    const row = rows.at(-1)
    if (row !== undefined && endOf(row) === version) row.places.push(place)
    else {
      // The shard has come back, and another group has the changes in between. If it went back in time, none hold.
      const earlier = row !== undefined && endOf(row) < version ? rows : []
      this.rows.set(shard, [...earlier, { first: version, places: [place] }])
    }
    this.hasNews = true
  }

  /** The changes after `version`, up to the first gap; null: the next one is not known here. */
  after(shard: number, version: number): Iterable<Change> | null {
    const rows = this.rows.get(shard)
    if (rows === undefined) return null
    const row = rows.find(one => version + 1 < endOf(one))
    if (row === undefined) return NONE
    if (version + 1 < row.first) return null
    const isForgotten = this.isForgotten(row.places[version + 1 - row.first])
    return isForgotten ? null : this.from(shard, row, version + 1)
  }

  private isForgotten(place: number | undefined): boolean {
    return place !== undefined && place < this.number * PIECE_BYTES
  }

  private *from(shard: number, { first, places }: Row, begin: number): Generator<Change> {
    for (let version = begin; version < first + places.length; version++) {
      yield this.read(shard, version, places[version - first] ?? 0)
    }
  }

  /** Copies: the piece may be used for other changes soon. */
  private read(shard: number, version: number, place: number): Change {
    const piece = this.pieces[Math.floor(place / PIECE_BYTES) - this.number] ?? Buffer.alloc(0)
    const start = place % PIECE_BYTES
    const size = piece.readUInt32LE(start)
    const keyAt = start + HEAD_BYTES
    const valueAt = keyAt + piece.readUInt16LE(start + 4)
    const key = piece.toString('latin1', keyAt, valueAt)
    const value = size === DELETED ? null : Buffer.from(piece.subarray(valueAt, valueAt + size))
    const change = { shard, version, key, value }
    return piece[start + 6] === 1 ? { ...change, isExpired: true } : change
  }

  private room(length: number): number {
    if (this.end + length > PIECE_BYTES) this.begin(length)
    const place = (this.number + this.pieces.length - 1) * PIECE_BYTES + this.end
    this.end += length
    return place
  }

  private begin(length: number): void {
    let next: Buffer | null = null
    while (this.bytes + Math.max(length, PIECE_BYTES) > RECENT_BYTES) {
      const oldest = this.forgetOldest()
      if (oldest.length === PIECE_BYTES && length <= PIECE_BYTES) next = oldest
    }
    next ??= Buffer.allocUnsafeSlow(Math.max(length, PIECE_BYTES))
    this.pieces.push(next)
    this.bytes += next.length
    this.end = 0
  }

  private forgetOldest(): Buffer {
    const [oldest = Buffer.alloc(0)] = this.pieces.splice(0, 1)
    this.bytes -= oldest.length
    this.number += 1
    for (const [shard, rows] of this.rows) {
      while (rows[0] !== undefined && this.isForgotten(rows[0].places.at(-1))) rows.shift()
      const [row] = rows
      if (row === undefined) this.rows.delete(shard)
      // Not for each piece: all that stays would be copied each time.
      else if (this.isForgotten(row.places[row.places.length >> 2])) {
        const kept = row.places.findIndex(place => !this.isForgotten(place))
        row.places = row.places.slice(kept)
        row.first += kept
      }
    }
    return oldest
  }
}

/** The version that follows the row's last. */
function endOf({ first, places }: Row): number {
  return first + places.length
}
