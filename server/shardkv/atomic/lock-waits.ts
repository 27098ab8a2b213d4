// Requests that wait on the leader until transactions release their keys. A request waits only for
// the locks that it met at first, so a steady stream of transactions cannot starve it.

import { LOCK_WAITS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { ResponseTimeout } from '../response-timeout.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { Lock, LockTable } from './lock-table.ts'

type Context = MachineContext<ShardkvReply>

type Wait = {
  readonly waiter: 'read' | 'write'
  readonly locks: readonly Lock[]
  /**
   * The request is a batch. A batch does not wait for long-held locks, so that a stuck transaction
   * does not slow down its other keys.
   */
  readonly isBatch: boolean
  /** Called once: when the locks are gone, the wait times out, or the leadership ends. */
  readonly resume: (context: Context) => void
}

type Waiting = Wait & { readonly since: number; readonly until: number }

/** A request waits for a locked key for this many timeouts of a transaction's task. */
export const LOCK_WAIT_TIMEOUTS = 2
/**
 * A lock that blocks requests for this many timeouts has probably lost its coordinator, so batches
 * no longer wait for it.
 */
export const LOCK_STUCK_TIMEOUTS = 10

export class LockWaits {
  private readonly held: LockTable
  private readonly timeout: ResponseTimeout
  /** In order of arrival, and so nearly in the order of their deadlines. */
  private readonly waiting = new Set<Waiting>()
  /** When a request first met the lock, µs. */
  private readonly metAt = new WeakMap<Lock, number>()
  private readonly delayingWrites = new WeakSet<Lock>()

  constructor(held: LockTable, timeout: ResponseTimeout) {
    this.timeout = timeout
    this.held = held
  }

  get wakeAt(): number {
    if (this.waiting.size === 0) return Number.POSITIVE_INFINITY
    const [first] = this.waiting
    return first?.until ?? Number.POSITIVE_INFINITY
  }

  /**
   * Parks the request. Returns false if it need not or cannot wait; `resume` is then not called.
   */
  add(wait: Wait, context: Context): boolean {
    const { micros } = context.now
    const stuckMicros = this.timeout.micros(context, LOCK_STUCK_TIMEOUTS)
    for (const lock of wait.locks) if (!this.metAt.has(lock)) this.metAt.set(lock, micros)
    const isRecent = (lock: Lock) => micros - (this.metAt.get(lock) ?? 0) < stuckMicros
    const locks = wait.isBatch ? wait.locks.filter(isRecent) : wait.locks
    if (locks.length === 0 || this.waiting.size >= LOCK_WAITS_MAX) return false
    if (wait.waiter === 'write') for (const lock of locks) this.delayingWrites.add(lock)
    const until = micros + this.timeout.micros(context, LOCK_WAIT_TIMEOUTS)
    this.waiting.add({ ...wait, locks, since: micros, until })
    return true
  }

  /** Whether a write has had to wait for the lock. */
  hasDelayedWrite(lock: Lock): boolean {
    return this.delayingWrites.has(lock)
  }

  tick(context: Context): void {
    if (this.waiting.size === 0) return
    const { isLeader, now, store } = context
    const isHeld = (lock: Lock) => this.held.has(lock, store)
    for (const wait of this.waiting) {
      if (isLeader && now.micros < wait.until && wait.locks.some(isHeld)) continue
      this.waiting.delete(wait)
      if (isLeader) report(wait, wait.locks.find(isHeld), context)
      wait.resume(context)
    }
  }
}

/** Emits `lockWaited`. `remaining` is a lock that outlasted the wait. */
function report(
  { waiter, locks, since }: Waiting,
  remaining: Lock | undefined,
  context: Context,
): void {
  const lock = remaining ?? locks[0]
  if (lock === undefined) return
  const fields = { shard: lock.shard, key: lock.item.key, holder: lock.txn }
  const end = { until: context.now.micros, isTimedOut: remaining !== undefined }
  context.event({ type: 'lockWaited', waiter, since, ...end, ...fields })
}
