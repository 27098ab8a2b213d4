// One caller's wait in a lock's queue. The waiter writes an entry, watches only the entry before
// its own, and competes for the lock's key once it is first. Entries have a short TTL, so the
// entries of dead waiters all expire together.
//
// A holder deletes its entry, which tells the next waiter that it is first. A waiter that gives up
// marks its entry as cancelled before deleting it, so that the next waiter reads the queue again.

import { setTimeout as sleep } from 'node:timers/promises'
import { TIMER_MS_MAX } from './deadline-list.ts'
import type { ListedKey } from './list.ts'
import { isEntryKey, newEntryKey, queuePrefix } from './lock-keys.ts'
import {
  deleteKey,
  falseIfConditionFailed,
  HeldLock,
  type LeasedKey,
  renewKey,
  stopwatch,
  untilRenewal,
} from './lock-lease.ts'
import type { LockStore } from './lock-store.ts'
import { ShardglassError } from './problem.ts'
import { backoffMs } from './retry.ts'

export type LockRequest = {
  readonly name: string
  readonly value: string
  readonly ttlMs: number
  /** Aborted when the caller stops waiting for others. The first attempt goes on. */
  readonly waiting: AbortSignal
  /** Aborted when the caller no longer wants the lock. */
  readonly wanted: AbortSignal
  /** Aborted later still: a write has to finish for its key to be found and deleted. */
  readonly writing: AbortSignal
}

/** `ended` is aborted when the entry has expired or is being removed. */
type Entry = LeasedKey & { readonly ended: AbortController }

/**
 * An entry has the lock's TTL within these bounds: it survives a failover, and a dead waiter delays
 * others briefly.
 */
const ENTRY_TTL_MS_MIN = 2_000
const ENTRY_TTL_MS_MAX = 10_000
const BACKOFF_MS_MAX = 400
/** The last value of an entry whose waiter gives up. */
const CANCELLED = '(cancelled)'

export class LockWaiter {
  /** Whether the waiter is known to be waiting for other clients, as opposed to the cluster. */
  isContended = false
  /** Why the last request failed, if it did. */
  lastError: ShardglassError | null = null
  /** Keys that this waiter may have written and has not deleted. */
  readonly written = new Set<string>()
  private readonly store: LockStore
  private readonly request: LockRequest
  /** Writes are retried under one request number until they have an outcome. */
  private readonly persistently: { readonly timeoutMs: number; readonly signal: AbortSignal }
  private entry: Entry | null = null

  constructor(store: LockStore, request: LockRequest) {
    this.store = store
    this.request = request
    this.persistently = { timeoutMs: TIMER_MS_MAX, signal: request.writing }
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

  /** Null: the caller gave up. */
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

  /** True: the key was seen to be deleted by a holder of the lock. */
  private async untilAbsent(key: string, signal: AbortSignal): Promise<boolean> {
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
      const sinceRenewal = stopwatch()
      if (await renewKey(this.store, leased, this.persistently)) sinceSent = sinceRenewal
      else return this.remove(leased).then(() => null)
    }
    if (wanted.aborted || sinceSent() >= ttlMs) return this.remove(leased).then(() => null)
    return new HeldLock(this.store, leased, sinceSent, this.handOverEntry())
  }

  private async enqueue(): Promise<void> {
    const ttlMs = Math.min(Math.max(this.request.ttlMs, ENTRY_TTL_MS_MIN), ENTRY_TTL_MS_MAX)
    const leased = await this.create(newEntryKey(this.request.name), ttlMs)
    if (leased === null) return
    this.entry = { ...leased, ended: new AbortController() }
    void this.keepRenewing(this.entry)
  }

  /** Unlike a lock, an entry has no local deadline: a waiter keeps its place through an outage. */
  private async keepRenewing(entry: Entry): Promise<void> {
    const { signal } = entry.ended
    for (;;) {
      // With jitter, or waiters that arrived together would renew in bursts.
      await untilRenewal(entry.ttlMs * (0.75 + Math.random() / 2), signal)
      if (signal.aborted) return
      const isRenewed = await renewKey(this.store, entry, { signal }).catch(() => null)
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
    try {
      const { version } = await this.store.clerk.put(key, CANCELLED, { ttlMs, timeoutMs: ttlMs })
      await this.remove({ key, version, ttlMs }, ttlMs)
    } catch {
      // The entry expires. It stays in `written`, so the call's outcome is `unknown`.
    }
  }

  /** Null: the key exists. */
  private async create(key: string, ttlMs: number): Promise<LeasedKey | null> {
    const options = { condition: { ifAbsent: true }, ttlMs, ...this.persistently } as const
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
   * Repeats a read for as long as the cluster is unavailable. Undefined: the signal was aborted.
   */
  private async retry<T>(signal: AbortSignal, read: () => Promise<T>): Promise<T | undefined> {
    for (let tries = 0; !signal.aborted; tries++) {
      try {
        return await read()
      } catch (error) {
        if (signal.aborted) {
          // The read was still retrying, and the cause of its abort is its last failure.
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

/** A 404 comes from nodes that are too old to list keys; waiting does not help there. */
function isOutage(error: unknown): error is ShardglassError {
  if (!(error instanceof ShardglassError) || error.code === 'aborted') return false
  const { code, status } = error
  if (status === null) return ['timeout', 'unreachable', 'no-group'].includes(code)
  return status >= 500 || [408, 421, 429].includes(status)
}
