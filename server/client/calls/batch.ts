// Selects which of the calls queued for a node go into its next request.

import { BATCH_REQUEST_BYTES_MAX, BATCH_REQUEST_OPS_MAX } from '../../base/limits.ts'
import { CALLERS_BYTES_MAX, callerBytes } from '../trace/callers.ts'
import type { Call, Carrier } from './call.ts'
import { isBatchable, type Operation } from './operation.ts'

/** Queued calls are split over several requests only if each request gets at least this many. */
const OPS_SPREAD = 64
/**
 * The size limit of a batch. It is far below the server's limit, because sizes here count
 * characters, which take up to three bytes each, and to leave the node room for other requests.
 */
const BATCH_BYTES = BATCH_REQUEST_BYTES_MAX / 8
/**
 * Building a batch stops after this many calls did not fit. Otherwise thousands of calls on one key
 * would be rescanned for each request.
 */
const SKIPPED_MAX = 2 * BATCH_REQUEST_OPS_MAX

/** The calls of one request. Keys are distinct, since a node runs calls on one key serially. */
export class Batch implements Carrier {
  readonly writes: Call[] = []
  readonly reads: Call[] = []
  /** Approximate encoded size of the operations. */
  bytes = 0
  /** The writes are a run of retries, which are sent under the numbers that they have. */
  keepsNumbers = false
  /** The node may have received the whole request, and may execute it. */
  isSent = false
  /** The request was cancelled before it was sent: see `withdraw`. */
  isWithdrawn = false
  /** Cancels the HTTP exchange. */
  cancel: (() => void) | null = null
  /** An upper bound on the size of the header that names the callers. */
  private callersBytes = 0
  private readonly opsMax: number
  private readonly keys = new Set<string>()

  constructor(opsMax: number) {
    this.opsMax = opsMax
  }

  get isFull(): boolean {
    if (this.callersBytes > CALLERS_BYTES_MAX) return true
    return this.keys.size >= this.opsMax || this.bytes >= BATCH_BYTES
  }

  hasKey(key: string): boolean {
    return this.keys.has(key)
  }

  /**
   * Cancels the request if it has not been sent, and returns whether it is cancelled. The batch's
   * other calls then go back into the queue. Each call is requeued only once: otherwise a stream of
   * short deadlines could keep it from ever getting through a slow connect.
   */
  withdraw(): boolean {
    if (this.isWithdrawn) return true
    const wasRequeued = ({ end, wasDisplaced }: Call): boolean => end === null && wasDisplaced
    if (this.isSent || this.writes.some(wasRequeued) || this.reads.some(wasRequeued)) return false
    this.isWithdrawn = true
    this.cancel?.()
    return true
  }

  /**
   * Adds a call, or returns false if it must wait for another batch. The first call always fits.
   */
  add(call: Call): boolean {
    if (call.request !== null) return false
    const size = sizeOf(call.operation)
    const isOver = this.isFull || this.bytes + size > BATCH_BYTES || this.keys.has(call.key)
    if (isOver && this.keys.size > 0) return false
    const calls = call.isRead ? this.reads : this.writes
    if (call.trace !== null && call.trace !== calls.at(-1)?.trace) {
      this.callersBytes += callerBytes(call.trace)
      if (this.callersBytes > CALLERS_BYTES_MAX) return false
    }
    this.keys.add(call.key)
    this.bytes += size
    call.leave(this)
    calls.push(call)
    return true
  }
}

/**
 * Builds a batch from the oldest call and the calls that can share its request. `live` holds the
 * queued calls that have not ended, and `free` is how many requests may be sent now.
 */
export function nextBatch(live: readonly Call[], free: number, opsMax: number): Batch {
  const requests = Math.max(1, Math.min(free, Math.floor(live.length / OPS_SPREAD)))
  const batch = new Batch(Math.min(opsMax, Math.ceil(live.length / requests)))
  const [first] = live
  if (first === undefined) return batch
  batch.keepsNumbers = first.numbers !== null
  if (!mayShare(first)) {
    batch.add(first)
    return batch
  }
  const run = batch.keepsNumbers ? runOf(first, live) : []
  // What is left of several batches would take a request for each run of consecutive numbers.
  if (batch.keepsNumbers && first.mayRenumber && run.length < live.filter(isShareableWrite).length)
    batch.keepsNumbers = false
  // A batch's request numbers must be consecutive, so stop at the first write that does not fit.
  if (batch.keepsNumbers) for (const call of run) if (!batch.add(call)) break
  let skipped = 0
  for (const call of live) {
    if (batch.isFull || skipped > SKIPPED_MAX) break
    const mayJoin = call.isRead || (!batch.keepsNumbers && call.mayRenumber)
    if (!mayJoin || !mayShare(call) || !batch.add(call)) skipped += 1
  }
  return batch
}

function isShareableWrite(call: Call): boolean {
  return !call.isRead && mayShare(call)
}

/**
 * `first`, and the queued writes from the same range of request numbers that follow without a gap.
 */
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

/** Whether the call can be part of a batch. */
export function mayShare({ isUnbatched, operation }: Call): boolean {
  return !isUnbatched && isBatchable(operation)
}

function sizeOf(operation: Operation): number {
  return operation.key.length + ('value' in operation ? operation.value.length : 0) + 64
}
