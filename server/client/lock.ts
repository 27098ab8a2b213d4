// A lock is a key that expires: whoever creates it holds the lock, and renews it for as long as it lives. Who leads a
// group of programs is who holds their lock. A holder that was silent for too long may go on without knowing that
// another has the lock by now: what it guards should refuse a `version` lower than the highest it has seen.

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { CALL_OPTIONS, checkOptions, isText } from './arguments.ts'
import { isTtl } from './asked.ts'
import type { Clerk } from './clerk.ts'
import { TIMER_MS_MAX } from './deadline-list.ts'
import { ShardglassError } from './problem.ts'
import type { CallOptions } from './retry.ts'

/** `timeoutMs`: how long to wait for others to give it up; 0: not at all; default: for as long as it takes. */
export type LockOptions = CallOptions & {
  /** So long after its holder was heard last it is free again; default 10 s. */
  readonly ttlMs?: number
  /** Stands in the key while it is held: who holds it. Default: a random text. */
  readonly value?: string
}

export type Lock = {
  /** Higher than that of every holder before. */
  readonly version: number
  /** Aborted when the lock is given up, or may be another's. */
  readonly signal: AbortSignal
  release(): Promise<void>
}

type Keys = Pick<Clerk, 'put' | 'touch' | 'delete' | 'watch'>

const OPTIONS = new Map([...CALL_OPTIONS, ['ttlMs', isTtl], ['value', isText]])
const TTL_MS = 10_000
/** A renewal is due after this part of the time that is left: one that fails is repeated ever sooner. */
const RENEWALS = 3
/** Others hear a little later that a lock is free. Whoever has released it and wants it again would always win. */
const COURTESY_MS = 50
/** An attempt has so long, however little is left of the wait: one that is broken off may leave the lock held by nobody. */
const ATTEMPT_MS_MIN = 1_000
/** By a Clerk, just now. */
const released = new WeakMap<Keys, Set<string>>()

export async function takeLock(keys: Keys, name: string, options: LockOptions): Promise<Lock> {
  checkOptions(options, OPTIONS)
  const { ttlMs = TTL_MS, value = randomUUID(), signal } = options
  const { timeoutMs = Number.POSITIVE_INFINITY } = options
  const endsAt = performance.now() + timeoutMs
  const waiting = new AbortController()
  const giveUp = (): void => waiting.abort()
  const timer = timeoutMs > TIMER_MS_MAX ? undefined : setTimeout(giveUp, Math.max(0, timeoutMs))
  signal?.addEventListener('abort', giveUp)
  try {
    if (signal?.aborted === true) throw unheld(true)
    const lock = await acquire(keys, name, { value, ttlMs, endsAt, signal }, waiting.signal)
    if (lock === null) throw unheld(signal?.aborted ?? false)
    return lock
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', giveUp)
  }
}

type Claim = {
  readonly value: string
  readonly ttlMs: number
  /** Of the wait, ms of `performance.now()`; Infinity: it has no end. */
  readonly endsAt: number
  readonly signal: AbortSignal | undefined
}

/** Null: others held it until `waiting` was aborted. There is one attempt however short the wait. */
async function acquire(
  keys: Keys,
  name: string,
  claim: Claim,
  waiting: AbortSignal,
): Promise<Lock | null> {
  const { ttlMs } = claim
  if (released.get(keys)?.has(name)) {
    await sleep(COURTESY_MS, undefined, { signal: waiting }).catch(() => undefined)
  }
  do {
    const askedAt = performance.now()
    const version = await create(keys, name, claim)
    // After so long it may be another's already.
    const isOver = performance.now() - askedAt >= ttlMs
    if (version !== null && !isOver) return new Held(keys, { name, version, ttlMs }, askedAt)
    await untilFree(keys, name, waiting)
  } while (!waiting.aborted)
  return null
}

function unheld(isAborted: boolean): ShardglassError {
  const detail = isAborted ? 'aborted by the caller' : 'others held the lock all the time'
  const code = isAborted ? 'aborted' : 'timeout'
  return new ShardglassError({ code, detail, outcome: 'not_applied' })
}

/** Null: somebody holds it, perhaps since an attempt of ours whose answer was lost. */
async function create(
  keys: Keys,
  name: string,
  { value, ttlMs, endsAt, signal }: Claim,
): Promise<number | null> {
  try {
    const condition = { ifAbsent: true } as const
    const timeoutMs = Math.max(ATTEMPT_MS_MIN, endsAt - performance.now())
    const terms = { ...(Number.isFinite(timeoutMs) && { timeoutMs }), ...(signal && { signal }) }
    return (await keys.put(name, value, { condition, ttlMs, ...terms })).version
  } catch (error) {
    const isRefusal = error instanceof ShardglassError
    if (isRefusal && (error.code === 'condition-failed' || error.outcome === 'unknown')) return null
    if (isRefusal && signal?.aborted === true) return null
    throw error
  }
}

async function untilFree(keys: Keys, name: string, signal: AbortSignal): Promise<void> {
  let isHeld = false
  for await (const event of keys.watch({ key: name, signal })) {
    // What is there comes again: it may have been deleted meanwhile.
    if (event.type === 'reset') isHeld = false
    if (event.type === 'put') isHeld = true
    if (event.type === 'delete') return
    if (event.type === 'current' && !isHeld) return
  }
}

class Held implements Lock {
  readonly version: number
  private readonly keys: Keys
  private readonly name: string
  private readonly ttlMs: number
  private readonly end = new AbortController()
  /** When the last renewal that came through was asked for: the key lives at least so much longer. */
  private renewedAt: number

  constructor(
    keys: Keys,
    { name, version, ttlMs }: { name: string; version: number; ttlMs: number },
    askedAt: number,
  ) {
    this.keys = keys
    this.name = name
    this.version = version
    this.ttlMs = ttlMs
    this.renewedAt = askedAt
    void this.renew()
  }

  get signal(): AbortSignal {
    return this.end.signal
  }

  async release(): Promise<void> {
    if (this.signal.aborted) return
    this.end.abort()
    const condition = { ifVersion: this.version }
    await this.keys.delete(this.name, { condition }).catch(ifGone)
    noteReleased(this.keys, this.name)
  }

  /** Never rejects. Holds up no process that is to end. */
  private async renew(): Promise<void> {
    const { signal, ttlMs } = this
    while (!signal.aborted) {
      const until = this.renewedAt + ttlMs
      const pause = (until - performance.now()) / RENEWALS
      await sleep(Math.max(0, pause), undefined, { ref: false, signal }).catch(() => undefined)
      const leftMs = until - performance.now()
      if (signal.aborted) return
      if (leftMs <= 0 || !(await this.isOurs(leftMs))) this.end.abort()
    }
  }

  private async isOurs(leftMs: number): Promise<boolean> {
    const { keys, name, ttlMs, version, signal } = this
    const askedAt = performance.now()
    const condition = { ifVersion: version }
    try {
      const isThere = await keys.touch(name, ttlMs, { condition, timeoutMs: leftMs, signal })
      if (isThere) this.renewedAt = askedAt
      return isThere
    } catch (error) {
      return !(error instanceof ShardglassError && error.code === 'condition-failed')
    }
  }
}

function noteReleased(keys: Keys, name: string): void {
  const names = released.get(keys) ?? new Set()
  released.set(keys, names.add(name))
  void sleep(COURTESY_MS, undefined, { ref: false }).then(() => names.delete(name))
}

/** It has expired, or is another's. */
function ifGone(error: unknown): void {
  if (!(error instanceof ShardglassError && error.code === 'condition-failed')) throw error
}
