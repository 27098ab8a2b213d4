// The source leader's state for one outgoing shard: which destination replica it sends to, how far
// the copy has come, and when the next chunk is due.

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
/** The timeout is this multiple of the previous chunk's round trip. */
const TIMEOUT_FACTOR = 4
const MISSES_MAX = 3
export const START: CopyPosition = { cursor: '', upTo: 0 }

export class Transfer {
  readonly config: number
  readonly to: number
  /** The destination replica that gets the next chunk. */
  replica: number
  /** What the destination has logged. `upTo` is 0 for a shard sent without a live copy. */
  position = START
  /** The number of the copy that `position` refers to; it changes when the copy restarts. */
  copy = 0
  /** The chunks sent since the cursor passed the last key. */
  chunksAtEnd = 0
  /** The size of the live copy's next chunk. */
  chunkBytes = COPY_PART_BYTES
  /**
   * Whether changes did not fit into the last chunk. The next is then not throttled, because a
   * backlog would have to be sent while the shard is frozen.
   */
  isBehind = false
  /** Whether the destination has confirmed that it awaits the shard. The freeze waits for this. */
  isAwaited = false
  /** Whether the destination has reported that it serves the shard. */
  hasArrived = false
  /** The last command proposed for this transfer. */
  proposed: 'beginCopy' | 'freeze' | 'release' | null = null
  /** When the chunk in flight was sent, µs; null if there is none. */
  sentAt: number | null = null
  /** The earliest time for the next chunk, µs. */
  nextAt: number
  sentKeys = 0
  sentBytes = 0
  /** When the freeze was proposed, µs; null until then. */
  freezeAt: number | null = null
  private readonly beganAt: number
  /** The timeout for the chunk in flight, ms. */
  private timeoutMs = HANDOFF_TIMEOUT_MIN_MS
  /** The round-robin position among the destination's replicas, used when no leader is known. */
  private rotation: number
  /** How many replicas were tried without success since the last progress. */
  private misses = 0
  /** When a replica last said that it is not the leader. */
  private redirectedAt = Number.NEGATIVE_INFINITY

  constructor(move: { config: number; to: number; replica: number }, micros: number) {
    this.config = move.config
    this.to = move.to
    this.replica = move.replica
    this.rotation = move.replica
    this.nextAt = micros
    this.beganAt = micros
  }

  /** The transfer's rate; null if the shard was small, or this leader did not freeze it. */
  rateAt(micros: number): Pace | null {
    if (this.freezeAt === null || this.sentBytes < COPY_PART_BYTES) return null
    const seconds = Math.max(1, micros - this.beganAt) / 1e6
    const bytesPerSecond = Math.round(this.sentBytes / seconds)
    return { bytesPerSecond, pauseMicros: Math.round(micros - this.freezeAt) }
  }

  /** Starts over for a new copy, which an earlier leader's command may have begun. */
  restart(copy: number): void {
    this.copy = copy
    this.position = START
    this.chunksAtEnd = 0
    this.proposed = null
    this.sentAt = null
  }

  /** When the chunk in flight times out, µs; null if there is none. */
  get timeoutAt(): number | null {
    return this.sentAt === null ? null : this.sentAt + this.timeoutMs * MS
  }

  /** Whether so many tries have failed that the destination may have replicas unknown here. */
  get isUnreachable(): boolean {
    return this.misses >= MISSES_MAX
  }

  /** Doubles the timeout, and moves on to the next of the destination's `replicas`. */
  onTimeout(replicas: number): void {
    this.timeoutMs = Math.min(2 * this.timeoutMs, HANDOFF_TIMEOUT_MS)
    this.tryNextReplica(replicas)
  }

  /** Notes that the destination has logged the shard up to `position`. */
  advanceTo(position: CopyPosition, micros: number): void {
    // Scale the timeout with the round trip: resending a chunk does not help a slow disk.
    const timeoutMs = this.sentAt === null ? 0 : (TIMEOUT_FACTOR * (micros - this.sentAt)) / MS
    this.position = position
    this.isAwaited = true
    this.misses = 0
    this.timeoutMs = Math.min(HANDOFF_TIMEOUT_MS, Math.max(HANDOFF_TIMEOUT_MIN_MS, timeoutMs))
    this.sentAt = null
    this.nextAt = micros
  }

  /**
   * Adapts the chunk size to how long the last chunk took. The destination's clients queue behind
   * each chunk, so chunks stay small while it is busy.
   */
  resize(tookMicros: number, isIdle: boolean): void {
    const isQuick = tookMicros < (isIdle ? COPY_PART_IDLE_MICROS : COPY_PART_MICROS)
    const wanted = isQuick ? this.chunkBytes * 2 : this.chunkBytes / 2
    const max = HANDOFF_CHUNK_BYTES * (isIdle ? IDLE_STRIDE : 1)
    this.chunkBytes = Math.min(Math.max(wanted, COPY_PART_BYTES), max)
  }

  /**
   * Notes that the freeze is proposed. Ends any throttling, since clients now wait for the rest.
   */
  onFreeze(micros: number): void {
    this.freezeAt = micros
    this.nextAt = micros
  }

  /** Retries later: the destination is not ready for this move yet. */
  onNotReady(micros: number): void {
    this.sentAt = null
    this.nextAt = micros + HANDOFF_RETRY_MS * MS
  }

  /** Follows a `notLeader` hint at once, but pauses if two replicas keep naming each other. */
  redirect(leader: number | null, replicas: number, micros: number): void {
    const pause = HANDOFF_RETRY_MS * MS
    const isAtOnce = leader !== null && micros - this.redirectedAt >= pause
    this.sentAt = null
    this.redirectedAt = micros
    this.nextAt = micros + (isAtOnce ? 0 : pause)
    if (leader === null || leader === this.replica) this.tryNextReplica(replicas)
    else this.replica = leader
  }

  /**
   * Moves on to the next replica, round-robin. Following leader hints alone is not enough, since
   * stale hints could alternate between two replicas forever.
   */
  private tryNextReplica(replicas: number): void {
    this.misses += 1
    this.rotation = (this.rotation + 1) % replicas
    this.replica = this.rotation
  }

  /**
   * Whether a response reports new progress. Logged progress holds whichever replica reports it and
   * however late, so a slow replica's response counts even after another was tried.
   */
  isProgress(result: ReceiveResult): boolean {
    if (result.type === 'copied') return !this.isAt(result.place)
    if (result.type === 'installed') return true
    return result.type === 'progress' && result.cursor > this.position.cursor
  }

  /**
   * Whether a `progress` response is a duplicate for an earlier chunk. A lower cursor after a retry
   * is no duplicate: the destination has discarded what it had.
   */
  isDuplicate(cursor: string): boolean {
    if (this.position.cursor === '') return false
    return cursor === this.position.cursor || (cursor < this.position.cursor && this.misses === 0)
  }

  isAt({ cursor, upTo }: CopyPosition): boolean {
    return cursor === this.position.cursor && upTo === this.position.upTo
  }
}
