// Which of the calls that wait for a node leave with its next request.

import { BATCH_REQUEST_BYTES_MAX, BATCH_REQUEST_OPS_MAX } from '../base/limits.ts'
import type { Call, Carrier } from './call.ts'
import { isBatchable, type Operation } from './operation.ts'

/** More are spread over the requests that may go now, each with at least so many. */
export const OPS_SPREAD = 64
/** A batch that took longer is followed by smaller ones, down to that: what is under way at a busy node
 * must not take longer than it is waited for. … */
const BATCH_SLOW_MS = 200
/** … One that took less is followed by larger ones. */
const BATCH_QUICK_MS = 100
/** Before it is known how quick a node is. */
export const OPS_AT_FIRST = 512
/** Leaves room for texts of which a character takes up to three bytes, and for other requests. */
const BATCH_BYTES = BATCH_REQUEST_BYTES_MAX / 8
/** Passed over for one request: thousands of calls on one key must not be looked at for each of them. */
const PASSED_MAX = 2 * BATCH_REQUEST_OPS_MAX

/** What leaves in one request. Keys are distinct: a node runs those on one key one after the other. */
export class Batch implements Carrier {
  readonly writes: Call[] = []
  readonly reads: Call[] = []
  /** About as much as the operations take in a request. */
  bytes = 0
  /** The node may have all of it, and act on it. */
  isSent = false
  isWithdrawn = false
  /** Ends its HTTP exchange. */
  cancel: (() => void) | null = null
  private readonly opsMax: number
  private readonly keys = new Set<string>()

  constructor(opsMax: number) {
    this.opsMax = opsMax
  }

  get isFull(): boolean {
    return this.keys.size >= this.opsMax || this.bytes >= BATCH_BYTES
  }

  /**
   * The other calls go back into the queue, but each only once: a stream of short deadlines must not
   * keep them from ever getting through a slow connect.
   */
  withdraw(): boolean {
    if (this.isWithdrawn) return true
    const mustGo = ({ end, wasDisplaced }: Call): boolean => end === null && wasDisplaced
    if (this.isSent || this.writes.some(mustGo) || this.reads.some(mustGo)) return false
    this.isWithdrawn = true
    this.cancel?.()
    return true
  }

  /** False when it has to go another time. The first one always fits. */
  add(call: Call): boolean {
    if (call.request !== null) return false
    const size = sizeOf(call.operation)
    const isOver = this.isFull || this.bytes + size > BATCH_BYTES || this.keys.has(call.key)
    if (isOver && this.keys.size > 0) return false
    this.keys.add(call.key)
    this.bytes += size
    call.leave(this)
    if (call.isRead) this.reads.push(call)
    else this.writes.push(call)
    return true
  }
}

/** How many operations may leave as one, after one of so many took so long. */
export function nextOpsMax(opsMax: number, ops: number, tookMs: number): number {
  if (tookMs > BATCH_SLOW_MS) return Math.max(OPS_SPREAD, Math.ceil(opsMax / 2))
  const isFull = ops >= opsMax
  return isFull && tookMs < BATCH_QUICK_MS ? Math.min(BATCH_REQUEST_OPS_MAX, opsMax * 2) : opsMax
}

/**
 * The oldest call alone, or with others that can go with it; writes before reads. `free`: requests
 * that may leave now. `live`: those that wait, none of them over.
 */
export function nextBatch(live: readonly Call[], free: number, opsMax: number): Batch {
  const requests = Math.max(1, Math.min(free, Math.floor(live.length / OPS_SPREAD)))
  const batch = new Batch(Math.min(opsMax, Math.ceil(live.length / requests)))
  const [first] = live
  if (first === undefined) return batch
  if (!mayShare(first)) {
    batch.add(first)
    return batch
  }
  const isRepeat = first.numbers !== null
  // A batch's numbers follow each other: the first that has no room ends the run.
  if (isRepeat) for (const call of runOf(first, live)) if (!batch.add(call)) break
  let passed = 0
  for (const call of live) {
    if (batch.isFull || passed > PASSED_MAX) break
    const isFree = call.isRead || (!isRepeat && call.numbers === null)
    if (!isFree || !mayShare(call) || !batch.add(call)) passed += 1
  }
  return batch
}

/** From this write on, those that wait too and whose numbers, given out together, follow its own. */
function runOf(first: Call, live: readonly Call[]): readonly Call[] {
  const together = new Map<number, Call>()
  for (const call of live) {
    if (call.numbers === first.numbers && mayShare(call)) together.set(call.number, call)
  }
  const run: Call[] = []
  for (let { number } = first; ; number += 1) {
    const next = together.get(number)
    if (next === undefined) return run
    run.push(next)
  }
}

function mayShare({ isAlone, operation }: Call): boolean {
  return !isAlone && isBatchable(operation)
}

function sizeOf(operation: Operation): number {
  return operation.key.length + ('value' in operation ? operation.value.length : 0) + 64
}
