// One shard on its way, as the giver's leader knows it: whom it asks, how far the copy is there, and when
// the next part is due.

import {
  COPY_PART_BYTES,
  COPY_PART_IDLE_MICROS,
  COPY_PART_MICROS,
  HANDOFF_CHUNK_BYTES,
  HANDOFF_RETRY_MS,
  HANDOFF_TIMEOUT_MIN_MS,
  HANDOFF_TIMEOUT_MS,
  IDLE_STRIDE,
} from '../../base/limits.ts'
import type { CopyPosition, Pace, ReceiveResult } from '../wire/message.ts'

const MS = 1000
/** An answer is late after so many times the time of the one before. */
const PATIENCE = 4
const MISSES_MAX = 3
export const START: CopyPosition = { cursor: '', upTo: 0 }

export class Transfer {
  readonly config: number
  readonly to: number
  /** The replica of the receiving group that is asked. */
  replica: number
  /** See CopyPlace; `upTo` is 0 for a shard that was frozen before it was copied. */
  place = START
  /** The copy that the place is of: a shard may be copied anew. */
  copy = 0
  /** Parts since the copy came behind the last key. */
  partsAtEnd = 0
  /** Of the next part of a copy. */
  partBytes = COPY_PART_BYTES
  /** The last part had no room for all that was changed. What stays behind would be sent while the shard is frozen. */
  isBehind = false
  /** The taker has said that it awaits the shard: before, it is not frozen. */
  isAwaited = false
  /** The taker has said that it serves the shard. */
  hasArrived = false
  /** What was put into the log's queue last. */
  proposed: 'copy' | 'give' | 'release' | null = null
  /** When the part under way was sent, µs; null: none is. */
  sentAt: number | null = null
  /** Not before this time, µs. */
  nextAt: number
  sentKeys = 0
  sentBytes = 0
  /** When the shard was to be frozen, µs; null: not yet. */
  givenAt: number | null = null
  private readonly beganAt: number
  /** For how long an answer is awaited, ms. */
  private patienceMs = HANDOFF_TIMEOUT_MIN_MS
  /** Who was asked last without being named. */
  private turn: number
  /** So many were asked in vain since the last progress. */
  private misses = 0
  /** When a replica last said that it is not the leader. */
  private redirectedAt = Number.NEGATIVE_INFINITY

  constructor(of: { config: number; to: number; replica: number }, micros: number) {
    this.config = of.config
    this.to = of.to
    this.replica = of.replica
    this.turn = of.replica
    this.nextAt = micros
    this.beganAt = micros
  }

  /** How it went; null for what was small, or frozen before this leader knew of it. */
  paceAt(micros: number): Pace | null {
    if (this.givenAt === null || this.sentBytes < COPY_PART_BYTES) return null
    const seconds = Math.max(1, micros - this.beganAt) / 1e6
    const bytesPerSecond = Math.round(this.sentBytes / seconds)
    return { bytesPerSecond, pauseMicros: Math.round(micros - this.givenAt) }
  }

  /** The copy was begun anew, perhaps by an earlier leader's command. */
  beginAnew(copy: number): void {
    this.copy = copy
    this.place = START
    this.partsAtEnd = 0
    this.proposed = null
    this.sentAt = null
  }

  /** When what is under way is to be sent again; null: nothing is. */
  get repeatAt(): number | null {
    return this.sentAt === null ? null : this.sentAt + this.patienceMs * MS
  }

  /** Several were silent, or knew no leader: the taker may have other replicas than the giver's configuration says. */
  get isLost(): boolean {
    return this.misses >= MISSES_MAX
  }

  /** There was no answer in time: another of `replicas` is asked, with more patience. */
  onSilence(replicas: number): void {
    this.patienceMs = Math.min(2 * this.patienceMs, HANDOFF_TIMEOUT_MS)
    this.askNext(replicas)
  }

  /** The taker's log has the shard up to there. */
  goOnAt(place: CopyPosition, micros: number): void {
    // The same part once more does not help a slow disk.
    const patienceMs = this.sentAt === null ? 0 : (PATIENCE * (micros - this.sentAt)) / MS
    this.place = place
    this.isAwaited = true
    this.misses = 0
    this.patienceMs = Math.min(HANDOFF_TIMEOUT_MS, Math.max(HANDOFF_TIMEOUT_MIN_MS, patienceMs))
    this.sentAt = null
    this.nextAt = micros
  }

  /** The last part of a copy took so long. The taker's clients wait behind each: they are small where it is busy. */
  resize(tookMicros: number, isIdle: boolean): void {
    const isQuick = tookMicros < (isIdle ? COPY_PART_IDLE_MICROS : COPY_PART_MICROS)
    const wanted = isQuick ? this.partBytes * 2 : this.partBytes / 2
    const most = HANDOFF_CHUNK_BYTES * (isIdle ? IDLE_STRIDE : 1)
    this.partBytes = Math.min(Math.max(wanted, COPY_PART_BYTES), most)
  }

  /** The shard is about to be frozen: its clients wait for what is missing, so that does not rest. */
  onGive(micros: number): void {
    this.givenAt = micros
    this.nextAt = micros
  }

  /** The taker is not there yet. */
  onNotReady(micros: number): void {
    this.sentAt = null
    this.nextAt = micros + HANDOFF_RETRY_MS * MS
  }

  /** At once where a leader is named, but not back and forth between two that name each other. */
  redirect(leader: number | null, replicas: number, micros: number): void {
    const pause = HANDOFF_RETRY_MS * MS
    const isAtOnce = leader !== null && micros - this.redirectedAt >= pause
    this.sentAt = null
    this.redirectedAt = micros
    this.nextAt = micros + (isAtOnce ? 0 : pause)
    if (leader === null || leader === this.replica) this.askNext(replicas)
    else this.replica = leader
  }

  /** All get their turn: two that know no better may name each other for ever. */
  private askNext(replicas: number): void {
    this.misses += 1
    this.turn = (this.turn + 1) % replicas
    this.replica = this.turn
  }

  /**
   * What is in the receiver's log is so whoever tells it, and however late: a slow one may answer when
   * another was asked meanwhile. It is new only once.
   */
  isNews(result: ReceiveResult): boolean {
    if (result.type === 'copied') return !this.isAt(result.place)
    if (result.type === 'installed') return true
    return result.type === 'progress' && result.cursor > this.place.cursor
  }

  /**
   * A doubled answer to an earlier part says nothing new. But a taker that is further back when it is asked once more
   * has cleared what it had.
   */
  isEcho(cursor: string): boolean {
    if (this.place.cursor === '') return false
    return cursor === this.place.cursor || (cursor < this.place.cursor && this.misses === 0)
  }

  isAt({ cursor, upTo }: CopyPosition): boolean {
    return cursor === this.place.cursor && upTo === this.place.upTo
  }
}
