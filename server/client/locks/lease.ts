// A held lock, and helpers that renew and delete a key with a TTL: the lock's key or an entry of
// its queue. The TTL is counted from when a renewal was sent, so the client always regards the lock
// as lost before the key expires in the cluster.

import { setTimeout as sleep } from 'node:timers/promises'
import { TIMER_MS_MAX } from '../calls/deadline-list.ts'
import type { CallOptions } from '../calls/retry.ts'
import { ShardglassError } from '../problem.ts'
import { type TraceOptions, UNTRACED } from '../trace/context.ts'
import type { LockStore } from './store.ts'

export type LeasedKey = { readonly key: string; readonly version: number; readonly ttlMs: number }

/**
 * A renewal is due after this fraction of the remaining time, so failed ones are retried ever
 * sooner.
 */
const RENEW_AFTER = 1 / 3
/** How long releasing a lost lock may take: its key is about to expire anyway. */
const LOST_RELEASE_MS = 1_000
/**
 * How long a new holder keeps its queue entry. If the lock is released sooner, entry and lock are
 * deleted together, so the next waiter takes the lock without another watch.
 */
const ENTRY_KEPT_MS = 250

/**
 * Returns a function that gives the elapsed ms. The wall clock covers a system suspend, which the
 * monotonic clock misses.
 */
export function stopwatch(): () => number {
  const [monotonic, wall] = [performance.now(), Date.now()]
  return () => Math.max(performance.now() - monotonic, Date.now() - wall)
}

/**
 * Waits until the next renewal is due, or the signal is aborted. Does not keep the process alive.
 */
export function untilRenewal(remainingMs: number, signal: AbortSignal): Promise<void> {
  const ms = Math.min(remainingMs * RENEW_AFTER, TIMER_MS_MAX)
  return sleep(ms, undefined, { ref: false, signal }).catch(() => undefined)
}

/** Restarts the key's TTL. Resolves to false if the key has expired or was replaced. */
export function renewKey(
  { clerk }: LockStore,
  { key, version, ttlMs }: LeasedKey,
  options: CallOptions,
): Promise<boolean> {
  const condition = { ifVersion: version }
  return clerk.touch(key, ttlMs, { condition, ...options }).catch(falseIfConditionFailed)
}

/** Deletes the key, unless it has been replaced. */
export async function deleteKey(
  { clerk }: LockStore,
  { key, version }: LeasedKey,
  options: CallOptions = {},
): Promise<void> {
  const condition = { ifVersion: version }
  await clerk.delete(key, { condition, ...options }).catch(falseIfConditionFailed)
}

export function falseIfConditionFailed(error: unknown): false {
  if (error instanceof ShardglassError && error.code === 'condition-failed') return false
  throw error
}

export class HeldLock {
  readonly version: number
  private readonly store: LockStore
  private readonly leased: LeasedKey
  private readonly ended = new AbortController()
  private readonly entry: LeasedKey | null
  private readonly trace: TraceOptions
  private dequeued: Promise<void> | null = null
  /** Gives the ms since the last successful write or renewal of the lock's key was sent. */
  private sinceRenewal: () => number
  private released: Promise<void> | null = null

  /**
   * `sinceSent` gives the ms since the key was written. `entry` is the holder's queue entry, if it
   * had to wait. `trace` applies to the release.
   */
  constructor(
    store: LockStore,
    leased: LeasedKey,
    sinceSent: () => number,
    entry: LeasedKey | null,
    trace: TraceOptions = {},
  ) {
    this.version = leased.version
    this.store = store
    this.leased = leased
    this.sinceRenewal = sinceSent
    this.entry = entry
    this.trace = trace
    if (entry !== null)
      void sleep(ENTRY_KEPT_MS, undefined, { ref: false }).then(() => this.dequeue())
    void this.keepRenewing()
  }

  get remainingMs(): number {
    const remainingMs = this.leased.ttlMs - this.sinceRenewal()
    // Abort here too: if the event loop was blocked, the renewal timer has not noticed the expiry.
    if (remainingMs <= 0) this.ended.abort()
    return this.ended.signal.aborted ? 0 : remainingMs
  }

  get isHeld(): boolean {
    return this.remainingMs > 0
  }

  get signal(): AbortSignal {
    if (!this.isHeld) this.ended.abort()
    return this.ended.signal
  }

  release(): Promise<void> {
    if (this.released !== null) return this.released.catch(() => undefined)
    this.released = this.delete()
    return this.released
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  /** Leaves the renewals and the release to another process: a node's HTTP client. */
  detach(): void {
    this.ended.abort()
    void this.dequeue()
  }

  private async delete(): Promise<void> {
    const { store, leased, isHeld, trace } = this
    this.ended.abort()
    if (isHeld) await Promise.all([deleteKey(store, leased, trace), this.dequeue()])
    else
      await deleteKey(store, leased, { timeoutMs: LOST_RELEASE_MS, ...trace }).catch(
        () => undefined,
      )
  }

  /** Deletes the holder's queue entry. Never rejects: an entry that cannot be deleted expires. */
  private async dequeue(): Promise<void> {
    const { store, entry } = this
    if (entry === null) return
    this.dequeued ??= deleteKey(store, entry, { timeoutMs: entry.ttlMs, ...UNTRACED }).catch(
      () => undefined,
    )
    await this.dequeued
  }

  private async keepRenewing(): Promise<void> {
    const { store, leased, signal } = this
    for (;;) {
      await untilRenewal(this.remainingMs, signal)
      const timeoutMs = this.remainingMs
      if (timeoutMs === 0) return
      const sinceSent = stopwatch()
      const isRenewed = await renewKey(store, leased, { timeoutMs, signal, ...UNTRACED }).catch(
        () => null,
      )
      if (isRenewed === true) this.sinceRenewal = sinceSent
      if (isRenewed === false) this.ended.abort()
    }
  }
}
