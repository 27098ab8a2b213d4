// One caller's wait in a lock's queue. The waiter writes an entry, watches only the entry before
// its own, and competes for the lock's key once it is first. Entries have a short TTL, so the
// entries of dead waiters all expire together.
//
// A holder deletes its entry, which tells the next waiter that it is first. A waiter that gives up
// marks its entry as cancelled before deleting it, so that the next waiter reads the queue again.

import { setTimeout as sleep } from 'node:timers/promises'
import type { ListedKey } from '../bulk/list.ts'
import { TIMER_MS_MAX } from '../calls/deadline-list.ts'
import { backoffMs, type CallOptions } from '../calls/retry.ts'
import { ShardglassError } from '../problem.ts'
import { type TraceOptions, UNTRACED, WAITED_MS } from '../trace/context.ts'
import { isEntryKey, newEntryKey, queuePrefix } from './keys.ts'
import {
  deleteKey,
  falseIfConditionFailed,
  HeldLock,
  type LeasedKey,
  renewKey,
  stopwatch,
  untilRenewal,
} from './lease.ts'
import type { LockStore } from './store.ts'

/** One call of `Clerk.lock`. Its three signals end the call in stages, in this order. */
export type LockRequest = {
  readonly name: string
  readonly value: string
  readonly ttlMs: number
  readonly trace: TraceOptions
  /** Aborted when the caller stops waiting for other clients. The first attempt continues. */
  readonly waiting: AbortSignal
  /** Aborted when the caller no longer wants the lock. */
  readonly wanted: AbortSignal
  /**
   * Aborted last, to end pending writes. Writes get extra time because a key can be cleaned up only
   * after its write has finished.
   */
  readonly writing: AbortSignal
}

/** The waiter's queue entry. `ended` is aborted when the entry has expired or is being removed. */
type Entry = LeasedKey & { readonly ended: AbortController }

/**
 * An entry's TTL is the lock's TTL, clamped to these bounds: long enough to survive a failover, and
 * short enough that a dead waiter delays others only briefly.
 */
const ENTRY_TTL_MS_MIN = 2_000
const ENTRY_TTL_MS_MAX = 10_000
const BACKOFF_MS_MAX = 400
/** The value that a waiter writes to its entry when it gives up. */
export const CANCELLED = '(cancelled)'

export class LockWaiter {
  /** Whether the waiter is known to be waiting for other clients, as opposed to the cluster. */
  isContended = false
  /** Whether the waiter has created the lock's key, but too slowly for its TTL. */
  isTtlTooShort = false
  /** Why the last request failed, if it did. */
  lastError: ShardglassError | null = null
  /** Keys that this waiter may have written and has not deleted. */
  readonly written = new Set<string>()
  private readonly store: LockStore
  private readonly request: LockRequest
  /**
   * Call options without a practical timeout, so that a write is retried under one request number
   * until it has an outcome.
   */
  private readonly persistently: CallOptions
  private entry: Entry | null = null
  /** When the wait began that the next write reports, in ms of `performance.now()`. */
  private waitingSince: number | null = null

  constructor(store: LockStore, request: LockRequest) {
    this.store = store
    this.request = request
    this.persistently = { timeoutMs: TIMER_MS_MAX, signal: request.writing, ...request.trace }
  }

  /**
   * Takes a free lock that nobody waits for, without touching the queue. Otherwise joins the queue.
   */
  async arrive(): Promise<HeldLock | null> {
    const { wanted, waiting } = this.request
    const last = await this.retry(wanted, () => this.entryBefore(Number.POSITIVE_INFINITY, wanted))
    const lock = last === null ? await this.tryLock() : null
    if (lock === null && !waiting.aborted) await this.enqueue()
    return lock
  }

  /** Waits in the queue until the lock is acquired. Resolves to null if the caller gives up. */
  async wait(): Promise<HeldLock | null> {
    const { waiting } = this.request
    const leave = (): void => this.entry?.ended.abort()
    waiting.addEventListener('abort', leave)
    try {
      while (!waiting.aborted) {
        if (this.entry === null || this.entry.ended.signal.aborted) await this.enqueue()
        else {
          const lock = await this.advance(this.entry)
          if (lock !== null) return lock
        }
      }
      return null
    } finally {
      waiting.removeEventListener('abort', leave)
      await this.cancel()
    }
  }

  /**
   * Waits for the entry ahead to go, and competes for the lock if this waiter is then first.
   * Resolves to null if the queue must be read again, or if the waiter's entry has ended.
   */
  private async advance({ version, ended: { signal } }: Entry): Promise<HeldLock | null> {
    const isFirst = await this.retry(signal, async () => {
      const ahead = await this.entryBefore(version, signal)
      return ahead === null || (await this.untilAbsent(ahead.key, signal))
    })
    while (isFirst === true && !signal.aborted) {
      const lock = await this.tryLock()
      if (lock !== null) return lock
      await this.retry(signal, () => this.untilAbsent(this.request.name, signal))
    }
    return null
  }

  /** The queue entry with the highest version below `version`; null if there is none. */
  private async entryBefore(version: number, signal: AbortSignal): Promise<ListedKey | null> {
    const { name } = this.request
    let ahead: ListedKey | null = null
    for await (const entry of this.store.list(queuePrefix(name), signal)) {
      const isCloser = entry.version < version && entry.version > (ahead?.version ?? 0)
      if (isCloser && isEntryKey(name, entry.key)) ahead = entry
    }
    this.lastError = null
    this.isContended ||= ahead !== null
    return ahead
  }

  /**
   * Waits until the key is absent. Resolves to true only if the watch saw the key being deleted,
   * neither expired nor cancelled: for a queue entry, that means that its waiter got the lock.
   */
  private async untilAbsent(key: string, signal: AbortSignal): Promise<boolean> {
    this.waitingSince ??= performance.now()
    let value: string | null = null
    for await (const event of this.store.watch(key, signal)) {
      // After a reset the key is sent again, unless it was deleted in the meantime.
      if (event.type === 'reset') value = null
      if (event.type === 'put') value = String(event.value)
      if (event.type === 'delete') return !event.isExpired && value !== null && value !== CANCELLED
      if (event.type === 'current' && value === null) break
    }
    return false
  }

  private async tryLock(): Promise<HeldLock | null> {
    const { name, ttlMs, wanted } = this.request
    if (wanted.aborted) return null
    this.isContended = false
    let sinceSent = stopwatch()
    const leased = await this.create(name, ttlMs)
    this.isContended = leased === null
    if (leased === null) return null
    if (sinceSent() > ttlMs / 2 && !wanted.aborted) {
      // The response took so long that the key may expire before its first renewal, or has already.
      this.isTtlTooShort = true
      const sinceRenewal = stopwatch()
      if (await renewKey(this.store, leased, this.persistently)) sinceSent = sinceRenewal
      else return this.remove(leased).then(() => null)
    }
    if (wanted.aborted || sinceSent() >= ttlMs) return this.remove(leased).then(() => null)
    return new HeldLock(this.store, leased, sinceSent, this.handOverEntry(), this.request.trace)
  }

  private async enqueue(): Promise<void> {
    const ttlMs = Math.min(Math.max(this.request.ttlMs, ENTRY_TTL_MS_MIN), ENTRY_TTL_MS_MAX)
    const leased = await this.create(newEntryKey(this.request.name), ttlMs)
    if (leased === null) return
    this.entry = { ...leased, ended: new AbortController() }
    void this.keepRenewing(this.entry)
  }

  /**
   * Renews the entry until it ends. Unlike a lock, an entry is not given up when renewals get no
   * response, so a waiter keeps its place through an outage.
   */
  private async keepRenewing(entry: Entry): Promise<void> {
    const { signal } = entry.ended
    for (;;) {
      // Add jitter, so that waiters that arrived together do not renew in bursts.
      await untilRenewal(entry.ttlMs * (0.75 + Math.random() / 2), signal)
      if (signal.aborted) return
      const isRenewed = await renewKey(this.store, entry, { signal, ...UNTRACED }).catch(() => null)
      if (isRenewed !== false) continue
      this.written.delete(entry.key)
      entry.ended.abort()
    }
  }

  /** Stops renewing the entry, and leaves its deletion to the caller. */
  private handOverEntry(): LeasedKey | null {
    const { entry } = this
    this.entry = null
    entry?.ended.abort()
    return entry
  }

  private async cancel(): Promise<void> {
    const entry = this.handOverEntry()
    if (entry === null) return
    const { key, ttlMs } = entry
    // Without the condition, this would put an entry that has expired back into the queue.
    const options = {
      condition: { ifVersion: entry.version },
      ttlMs,
      timeoutMs: ttlMs,
      ...this.endWait(),
    }
    try {
      const put = await this.store.clerk.put(key, CANCELLED, options).catch(falseIfConditionFailed)
      if (put === false) this.written.delete(key)
      else await this.remove({ key, version: put.version, ttlMs }, ttlMs)
    } catch {
      // The entry expires. It stays in `written`, so the call's outcome is `unknown`.
    }
  }

  /** The trace options of a write, which reports the wait before it. */
  private endWait(): TraceOptions {
    const waitedMs = this.waitingSince === null ? 0 : performance.now() - this.waitingSince
    this.waitingSince = null
    return { ...this.request.trace, [WAITED_MS]: waitedMs }
  }

  /** Creates a key with a TTL. Resolves to null if the key exists already. */
  private async create(key: string, ttlMs: number): Promise<LeasedKey | null> {
    const options = {
      condition: { ifAbsent: true },
      ttlMs,
      ...this.persistently,
      ...this.endWait(),
    } as const
    this.written.add(key)
    try {
      const { version } = await this.store.clerk.put(key, this.request.value, options)
      return { key, version, ttlMs }
    } catch (error) {
      if (error instanceof ShardglassError && error.outcome === 'not_applied')
        this.written.delete(key)
      return falseIfConditionFailed(error) || null
    }
  }

  private async remove(leased: LeasedKey, timeoutMs = TIMER_MS_MAX): Promise<void> {
    await deleteKey(this.store, leased, { ...this.persistently, timeoutMs })
    this.written.delete(leased.key)
  }

  /**
   * Repeats a read for as long as the cluster is unavailable. Resolves to undefined if the signal
   * is aborted.
   */
  private async retry<T>(signal: AbortSignal, read: () => Promise<T>): Promise<T | undefined> {
    for (let tries = 0; !signal.aborted; tries++) {
      try {
        return await read()
      } catch (error) {
        if (signal.aborted) {
          // The abort interrupted the read's own retries. Keep the read's last failure, which the
          // abort error carries as its `cause`.
          const cause = error instanceof ShardglassError ? error.cause : null
          if (cause instanceof ShardglassError) this.lastError = cause
          break
        }
        if (!isOutage(error)) throw error
        this.lastError = error
      }
      await sleep(backoffMs(tries, BACKOFF_MS_MAX), undefined, { signal }).catch(() => undefined)
    }
    return undefined
  }
}

/**
 * Whether the error may pass, so that a retry is worthwhile. A 404 is no outage: it comes from
 * nodes that are too old to list keys.
 */
function isOutage(error: unknown): error is ShardglassError {
  if (!(error instanceof ShardglassError) || error.code === 'aborted') return false
  const { code, status } = error
  if (status === null) return ['timeout', 'unreachable', 'no-group', 'overloaded'].includes(code)
  return status >= 500 || [408, 421, 429].includes(status)
}
