// The memory that a node holds for responses: values that were read, changes that watches have
// buffered, and bodies that clients have not read yet. Each has a limit per request; this bounds
// their sum.
//
//   what does not fit      then
//   a large read           is dropped, waits for room and is repeated (reservation.ts)
//   a watch's catch-up     pauses (watch/catch-up.ts)
//   a result of a write,   is held anyway, since it cannot be fetched again
//   a live change
//
// While the budget is exhausted, the connections of clients that have stopped reading are closed.

import { getHeapStatistics } from 'node:v8'
import { REQUEST_TIMEOUT_MS_MAX } from '../../base/limits.ts'
import { RESPONSES_BYTES_MAX, RESPONSES_BYTES_MIN } from '../gate/bounds.ts'
import { CHUNK_BYTES, type Piece } from './body.ts'
import { TurnQuota } from './turn-quota.ts'

/** A request may always hold this much, so that small reads never wait for large ones. */
export const FREE_BYTES = CHUNK_BYTES
/** The memory of a change beyond its text. */
const SHARED_OVERHEAD_BYTES = 128
/** While the budget is exhausted, a client may stop reading for this long. */
const STALL_MS = 5_000
const SWEEP_MS = 250
const WAKE_UPS_PER_TURN = 128
const CHUNKS_PER_TURN = 64

/** The bytes that one request has read, and not yet passed to its response. */
export type Account = { bytes: number }

/** A response that waits for its client to read. Times are in ms of `performance.now()`. */
export type Blocked = { readonly startedAt: number; readonly blockedAt: number; close(): void }

type Waiter = { readonly account: Account; readonly bytes: number; onRoom(): void }

export class ResponseBudget {
  readonly bytesMax: number
  bytes = 0
  /** How often a read had to wait for room. */
  delayedReads = 0
  /** The connections that were closed to make room. */
  evictions = 0
  /** One change may wake thousands of requests. */
  readonly wakeUps = new TurnQuota(WAKE_UPS_PER_TURN)
  readonly chunks = new TurnQuota(CHUNKS_PER_TURN)
  readonly blocked = new Set<Blocked>()
  private readonly stallMs: number
  /** The accounts above FREE_BYTES, oldest first. */
  private readonly large = new Set<Account>()
  private readonly waiters = new Set<Waiter>()
  private isGrantDue = false
  private sweeper: NodeJS.Timeout | null = null

  constructor(bytesMax = budgetFor(getHeapStatistics().heap_size_limit), stallMs = STALL_MS) {
    this.bytesMax = bytesMax
    this.stallMs = stallMs
  }

  get isExhausted(): boolean {
    return this.bytes > this.bytesMax
  }

  /** Whether a new request may hold this many bytes. */
  hasRoom(bytes: number): boolean {
    return bytes <= FREE_BYTES || (this.waiters.size === 0 && this.bytes + bytes <= this.bytesMax)
  }

  /** Counts the pieces, whether or not they fit, until they are released. */
  hold(pieces: readonly Piece[]): void {
    this.add(count(pieces, 1))
  }

  release(pieces: readonly Piece[]): void {
    this.add(-count(pieces, -1))
  }

  /** Adds the bytes to the account if they fit. A negative number always does. */
  tryCharge(account: Account, bytes: number, isBehind = this.waiters.size > 0): boolean {
    if (!this.fits(account, bytes, isBehind)) return false
    account.bytes += bytes
    if (account.bytes > FREE_BYTES) this.large.add(account)
    else this.large.delete(account)
    this.add(bytes)
    return true
  }

  /** Adds the bytes to the account once they fit. Resolves to false if that takes too long. */
  charge(account: Account, bytes: number, waitMs: number): Promise<boolean> {
    this.delayedReads += 1
    return new Promise(resolve => {
      const end = (isCharged: boolean): void => {
        clearTimeout(timer)
        this.waiters.delete(waiter)
        if (!isCharged) this.grantSoon()
        resolve(isCharged)
      }
      const timer = setTimeout(end, Math.max(0, waitMs), false)
      const waiter = { account, bytes, onRoom: () => end(true) }
      this.waiters.add(waiter)
      this.grantSoon()
      // A read with a short timeout may be gone before the next sweep.
      if (this.sweeper === null) this.sweep()
      this.startSweeps()
    })
  }

  /**
   * A request that already holds much goes before new ones. The oldest of them may exceed the
   * budget, or requests that each need more could wait for each other.
   */
  private fits(account: Account, bytes: number, isBehind: boolean): boolean {
    if (bytes <= 0 || account.bytes + bytes <= FREE_BYTES) return true
    const [oldest] = this.large
    if (account === oldest) return this.bytes - account.bytes <= this.bytesMax
    return this.bytes + bytes <= this.bytesMax && (!isBehind || this.large.has(account))
  }

  private add(bytes: number): void {
    this.bytes += bytes
    if (bytes < 0) this.grantSoon()
    else if (this.isExhausted) this.startSweeps()
  }

  private grantSoon(): void {
    if (this.isGrantDue || this.waiters.size === 0) return
    this.isGrantDue = true
    setImmediate(() => {
      this.isGrantDue = false
      let isBehind = false
      for (const waiter of this.waiters) {
        if (this.tryCharge(waiter.account, waiter.bytes, isBehind)) waiter.onRoom()
        else isBehind = true
      }
    })
  }

  private startSweeps(): void {
    this.sweeper ??= setInterval(() => this.sweep(), SWEEP_MS).unref()
  }

  private sweep(): void {
    if (!this.isExhausted && this.waiters.size === 0) {
      clearInterval(this.sweeper ?? undefined)
      this.sweeper = null
      return
    }
    const now = performance.now()
    // Only what cannot wait gets this far, and it keeps coming.
    const stallMs = this.bytes > 2 * this.bytesMax ? SWEEP_MS : this.stallMs
    for (const one of this.blocked) {
      if (now - one.blockedAt < stallMs && now - one.startedAt < REQUEST_TIMEOUT_MS_MAX) continue
      this.blocked.delete(one)
      this.evictions += 1
      one.close()
    }
  }
}

/** The budget of a process whose heap may grow to this size. */
export function budgetFor(heapBytes: number): number {
  return Math.min(RESPONSES_BYTES_MAX, Math.max(RESPONSES_BYTES_MIN, Math.floor(heapBytes / 4)))
}

/** Adds or removes a holder of each piece, and returns the memory that this takes or frees. */
function count(pieces: readonly Piece[], step: 1 | -1): number {
  let bytes = 0
  for (const piece of pieces) {
    if (typeof piece === 'string' || piece instanceof Uint8Array) bytes += piece.length
    else if ('source' in piece) bytes += piece.source.length
    else {
      piece.holders += step
      if (piece.holders === (step === 1 ? 1 : 0)) bytes += piece.size + SHARED_OVERHEAD_BYTES
    }
  }
  return bytes
}
