// The calls that wait for a request to one node. If a program calls faster than the node serves, a
// plain queue sends each call just before its deadline, and all end as `unknown`. So a call that has
// waited too long is shed unsent. From then until the queue is empty, new calls are shed at once if
// they would wait as long. Nodes do the same (node/admission/).

import { Fifo } from '../../base/fifo.ts'
import { BATCH_REQUEST_OPS_MAX } from '../../base/limits.ts'
import { type Batch, nextBatch } from './batch.ts'
import { type Call, SHED } from './call.ts'

/** A batch is chosen from this many calls, so its cost does not grow with the backlog. */
const CANDIDATES_MAX = 4 * BATCH_REQUEST_OPS_MAX
/** The time that a call needs is this multiple of a recent request's, plus the slack. */
const RESERVE_FACTOR = 3
const SLACK_MS = 25

export class Backlog {
  private readonly calls = new Fifo<Call>()
  /**
   * Calls on hot keys. A batch takes one call per key, so thousands of them at the front of `calls`
   * would hold up all other keys.
   */
  private readonly hot = new Fifo<Call>()
  /** Calls that are shed in the next turn: a caller that retries at once must not block the loop. */
  private refused: Call[] = []
  /** How many calls have moved on from `calls`, other than by being shed. */
  private passed = 0
  /** The recent time per call of `calls`; 0 while no call had to be shed. */
  private msPerCall = 0
  private requestMs = 0
  /** Key → its latest write. Null unless `hasWrite` needs it, so bulk work alone pays nothing. */
  private writes: Map<string, Call> | null = null

  get length(): number {
    return this.calls.length + this.hot.length
  }

  push(call: Call): void {
    call.passedBefore = this.passed
    const waitMs = this.calls.length * this.msPerCall
    if (waitMs > 0 && this.isTooLate(waitMs, call.patienceMs() - waitMs))
      return void this.refused.push(call)
    this.calls.push(call)
    if (!call.isRead) this.writes?.set(call.key, call)
  }

  /** Whether a write of the key waits here. */
  hasWrite(key: string): boolean {
    if (this.length === 0) return false
    this.writes ??= new Map(
      [this.hot, this.calls]
        .flatMap(queue => queue.toArray())
        .filter(call => !call.isRead)
        .map(call => [call.key, call]),
    )
    const call = this.writes.get(key)
    return call?.request === null && call.end === null
  }

  /** Puts calls back before all others. */
  restore(calls: readonly Call[]): void {
    for (const call of [...calls].reverse()) this.calls.unshift(call)
  }

  /** Records the duration of a request that was served. One stall has a limited effect. */
  onServed(tookMs: number): void {
    const sampleMs = Math.min(tookMs, 1.5 * this.requestMs + SLACK_MS)
    this.requestMs = Math.max(sampleMs, 0.9 * this.requestMs)
  }

  shedRefused(): void {
    if (this.refused.length === 0) return
    const { refused } = this
    this.refused = []
    for (const call of refused) call.answer(SHED)
  }

  takeAll(): readonly Call[] {
    this.msPerCall = 0
    this.writes = null
    return [this.hot, this.calls].flatMap(queue => queue.extract(() => true))
  }

  /** Removes the calls of the next request (see `nextBatch`). Null if no call was left to send. */
  takeBatch(free: number, opsMax = BATCH_REQUEST_OPS_MAX): Batch | null {
    const hot = this.candidates(this.hot, BATCH_REQUEST_OPS_MAX)
    const others = this.candidates(this.calls, CANDIDATES_MAX)
    const all = hot.length === 0 ? others : hot.concat(others)
    const batch = nextBatch(all, free, opsMax)
    const isCrowded = !batch.isFull && all.length > BATCH_REQUEST_OPS_MAX
    const left: Call[] = []
    for (const call of hot.reverse()) if (call.request === null) this.hot.unshift(call)
    for (const call of others) {
      if (call.request !== null) continue
      if (isCrowded && batch.hasKey(call.key)) this.hot.push(call)
      else left.push(call)
    }
    this.restore(left)
    this.passed += others.length - left.length
    // Most entries are of calls that have left.
    if (this.writes !== null && this.writes.size >= 2 * this.length) this.writes = null
    if (this.calls.length === 0) this.msPerCall = 0
    else if (this.msPerCall > 0 && others[0]) this.measure(others[0], performance.now())
    return all.length === 0 ? null : batch
  }

  /** Removes up to `countMax` calls that are worth sending, and sheds those that are overdue. */
  private candidates(queue: Fifo<Call>, countMax: number): Call[] {
    const live: Call[] = []
    const now = queue.length === 0 ? 0 : performance.now()
    while (queue.length > 0 && live.length < countMax) {
      const call = queue.shift()
      if (call === undefined || call.end !== null) continue
      if (!call.isBacklogged || !this.isTooLate(now - call.queuedAt, call.endsAt() - now)) {
        live.push(call)
        continue
      }
      if (queue === this.calls) this.measure(call, now)
      if (this.writes?.get(call.key) === call) this.writes.delete(call.key)
      call.answer(SHED)
    }
    return live
  }

  /** A call may wait for a quarter of its time however slow the node is, so some are always sent. */
  private isTooLate(waitedMs: number, leftMs: number): boolean {
    return leftMs < Math.min(3 * waitedMs, RESERVE_FACTOR * this.requestMs + SLACK_MS)
  }

  private measure({ queuedAt, passedBefore }: Call, now: number): void {
    this.msPerCall = (now - queuedAt) / Math.max(1, this.passed - passedBefore)
  }
}
