// The source leader's state for one outgoing shard: which destination replica it sends to, how far
// the copy has come, and when the next chunk is due.

import { GIVE_PARTS_MAX, HANDOFF_RETRY_MS, WHOLE_SHARD_BYTES } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { paidAt, RATE_MAX, STEP_COST_MIN, stepCostAt } from '../../base/pacer.ts'
import { type ResponseTimeout, type Sent, sentAgain } from '../response-timeout.ts'
import {
  COPY_END,
  type CopyCredit,
  type CopyPosition,
  type ReceiveResult,
} from '../wire/message.ts'
import { CopyWindow, isPast, isSamePosition } from './copy-window.ts'
import type { MeasuredPace } from './rate-estimator.ts'

const MS = 1000
/** The longest pause that a destination can ask for. */
const CREDIT_WAIT_MICROS_MAX = 1_000 * MS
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
  readonly window: CopyWindow
  /** Whether changes did not fit into the last chunk. */
  isBehind = false
  /** Whether the destination has confirmed that it awaits the shard. The freeze waits for this. */
  isAwaited = false
  /** Whether the destination has reported that it serves the shard. */
  hasArrived = false
  /** The last command proposed for this transfer. */
  proposed: 'beginCopy' | 'freeze' | 'release' | null = null
  /** Since when the next response is awaited, µs; null if nothing is in flight. */
  sentAt: number | null = null
  /** The earliest time for the next chunk, µs. */
  nextAt: number
  /** The earliest time for the next chunk that is paced, µs. */
  pacedUntil = 0
  /** When the latest chunk was read, µs. */
  readAt = 0
  sentKeys = 0
  sentBytes = 0
  /** When the freeze was proposed, µs; null until then. */
  freezeAt: number | null = null
  /** The shard's clock when its freeze was applied, ms; null until then. */
  frozenTime: number | null = null
  /** What the destination allows; null until it has responded to the latest try. */
  private credit: CopyCredit | null = null
  /** When the chunks so far are paid at the destination's rate, µs. */
  private paidAt = 0
  private leastBacklog = Number.POSITIVE_INFINITY
  private chunksWithoutGain = 0
  private readonly beganAt: number
  private readonly timeout: ResponseTimeout
  /** How many timeouts there have been since the last progress. */
  private timeouts = 0
  /** The tries that have ended in them; null if the latest try got a response. */
  private unanswered: Sent | null = null
  /** The round-robin position among the destination's replicas, used when no leader is known. */
  private rotation: number
  /** How many replicas were tried without success since the last progress. */
  private misses = 0
  /** When a replica last said that it is not the leader. */
  private redirectedAt = Number.NEGATIVE_INFINITY

  constructor(
    move: { config: number; to: number; replica: number; window: number | undefined },
    timeout: ResponseTimeout,
    micros: number,
  ) {
    this.timeout = timeout
    this.window = new CopyWindow(move.window)
    this.config = move.config
    this.to = move.to
    this.replica = move.replica
    this.rotation = move.replica
    this.nextAt = micros
    this.beganAt = micros
  }

  /** The transfer's pause, and its rate unless the shard was small; null if another leader froze it. */
  rateAt(micros: number): MeasuredPace | null {
    if (this.freezeAt === null) return null
    const pauseMicros = Math.round(micros - this.freezeAt)
    if (this.sentBytes < WHOLE_SHARD_BYTES) return { pauseMicros }
    const seconds = Math.max(1, micros - this.beganAt) / 1e6
    const bytesPerSecond = Math.round(this.sentBytes / seconds)
    return { bytesPerSecond, pauseMicros }
  }

  /** Starts over for a new copy, which an earlier leader's command may have begun. */
  restart(copy: number): void {
    this.copy = copy
    this.position = START
    this.leastBacklog = Number.POSITIVE_INFINITY
    this.chunksWithoutGain = 0
    this.proposed = null
    this.rewind()
  }

  /** When the chunk in flight times out, µs; Infinity if there is none. */
  timeoutAt(context: MachineContext<unknown>): number {
    if (this.sentAt === null) return Number.POSITIVE_INFINITY
    return this.sentAt + this.timeout.afterMisses(this.timeouts, context)
  }

  /** Whether so many tries have failed that the destination may have replicas unknown here. */
  get isUnreachable(): boolean {
    return this.misses >= MISSES_MAX
  }

  /** Backs off, and moves on to the next of the destination's `replicas`. */
  onTimeout(replicas: number): void {
    this.timeouts += 1
    this.unanswered = sentAgain(this.unanswered, this.sentAt ?? 0)
    this.rewind()
    this.tryNextReplica(replicas)
  }

  /** The position from which the next chunk of a live copy continues. */
  get sentTo(): CopyPosition {
    return this.window.newest?.next ?? this.position
  }

  /** Whether all keys are sent, and further chunks do not reduce the changes that are left. */
  get hasStoppedGaining(): boolean {
    return this.chunksWithoutGain >= GIVE_PARTS_MAX
  }

  /** Whether a chunk may follow those in flight. `limit` is this copy's share of the source's window. */
  hasRoom(limit: number): boolean {
    if (this.sentAt === null) return true
    if (this.credit === null || this.window.newest?.hasMore !== true) return false
    return this.window.hasRoom(Math.min(limit, this.credit.window))
  }

  /**
   * When the next chunk of a served shard is due, µs. Each is read in a step of its own, so that the
   * one before it leaves and clients get the thread.
   */
  get liveChunkAt(): number {
    const stepAt = this.sentAt === null ? 0 : this.readAt + 1
    return Math.max(this.nextAt, stepAt, this.isPaced ? this.pacedUntil : 0)
  }

  /** Whether the next chunk waits for the pacers. Changes that are left over never do. */
  private get isPaced(): boolean {
    return !this.isBehind && this.sentTo.cursor !== COPY_END
  }

  /** The cost of the next chunk, if the source's host allows `rate`. */
  chunkCost(rate: number): number {
    if (this.credit === null) return STEP_COST_MIN
    const allowed = this.isPaced ? Math.min(rate, this.credit.rate) : RATE_MAX
    // A chunk that is alone in flight may fill the window.
    const fitting = this.credit.window === 0 ? this.window.size : this.window.chunkCost
    return Math.min(stepCostAt(allowed), fitting)
  }

  /** Delays the next chunk until `cost` is paid at the destination's rate, and `until` at least. */
  pace({ cost, until }: { readonly cost: number; readonly until: number }, micros: number): void {
    this.paidAt = paidAt({ after: this.paidAt, cost, rate: this.credit?.rate ?? RATE_MAX }, micros)
    this.pacedUntil = Math.max(until, this.paidAt)
  }

  /** Notes how many changes a chunk after the last key has left unsent. */
  noteBacklog(changes: number): void {
    this.chunksWithoutGain = changes < this.leastBacklog ? 0 : this.chunksWithoutGain + 1
    this.leastBacklog = Math.min(this.leastBacklog, changes)
  }

  /**
   * Whether a `copied` response is a duplicate, or was overtaken. An earlier position after a retry
   * is neither: the destination has discarded what it had.
   */
  isOutdated(position: CopyPosition): boolean {
    if (this.credit !== null && isPast(this.position, position)) return true
    return isSamePosition(this.position, position)
  }

  onCredit({ credit }: Extract<ReceiveResult, { type: 'copied' }>, micros: number): void {
    this.credit = credit
    const waitMicros = Math.min(this.credit.waitMicros, CREDIT_WAIT_MICROS_MAX)
    this.pacedUntil = Math.max(this.pacedUntil, micros + waitMicros)
  }

  /** Notes that the destination has logged the shard up to `position`. */
  advanceTo(position: CopyPosition, micros: number): void {
    const tookMicros = this.window.acknowledge(position, micros) ?? micros - (this.sentAt ?? micros)
    this.timeout.onResponse(sentAgain(this.unanswered, micros - tookMicros), micros)
    this.position = position
    this.isAwaited = true
    this.misses = 0
    this.timeouts = 0
    this.unanswered = null
    this.sentAt = this.window.newest === null ? null : micros
    this.nextAt = micros
  }

  onInstalled(micros: number): void {
    if (this.sentAt !== null && !this.hasArrived)
      this.timeout.onResponse(sentAgain(this.unanswered, this.sentAt), micros)
    this.hasArrived = true
  }

  /** Notes that the freeze is proposed. Ends any pause, since clients now wait for the rest. */
  onFreeze(micros: number): void {
    this.freezeAt = micros
    this.frozenTime = null
    this.nextAt = micros
  }

  /** Goes back to what the destination has logged, and to one chunk until it responds. */
  private rewind(): void {
    this.window.clear()
    this.credit = null
    this.sentAt = null
  }

  /** Retries later: the destination is not ready for this move yet. */
  onNotReady(micros: number): void {
    this.unanswered = null
    this.rewind()
    this.nextAt = micros + HANDOFF_RETRY_MS * MS
  }

  /** Follows a `notLeader` hint at once, but pauses if two replicas keep naming each other. */
  redirect(leader: number | null, replicas: number, micros: number): void {
    const pause = HANDOFF_RETRY_MS * MS
    const isAtOnce = leader !== null && micros - this.redirectedAt >= pause
    this.rewind()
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
    if (result.type === 'copied') return !this.isOutdated(result.place)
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
}
