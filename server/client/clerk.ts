// The client library: operations on keys of the whole cluster. It finds the owning group by itself,
// keeps one request number over all attempts of a call, so a repeated write happens once, and tells
// on failure whether the call may still take effect.

import { REQUEST_TIMEOUT_MS } from '../base/limits.ts'
import {
  ArgumentError,
  CALL_OPTIONS,
  CLIENT_OPTIONS,
  checkOptions,
  isPositiveMs,
  isUrls,
  NO_OPTIONS,
} from './arguments.ts'
import {
  type AtomicOperation,
  type AtomicOptions,
  type AtomicResult,
  type Check,
  changeAll,
  type Transaction,
  transact,
} from './atomic.ts'
import { Attempts } from './attempts.ts'
import { casOf, operationOf, operationOfBatch } from './build-operation.ts'
import { type AccessOptions, accessOf } from './client-access.ts'
import type { ConfigView } from './config-decode.ts'
import { Connections } from './connections.ts'
import {
  type CountOptions,
  countKeys,
  type ListedKey,
  type ListOptions,
  type ListSources,
  listKeys,
} from './list.ts'
import { type Lock, type LockOptions, takeLock } from './lock.ts'
import { lockStore } from './lock-store.ts'
import { NODE_CONNECTIONS } from './node-queue.ts'
import { Numbering } from './numbering.ts'
import type { Operation, Result, WriteCondition } from './operation.ts'
import { ShardglassError } from './problem.ts'
import type { CallOptions } from './retry.ts'
import { Router } from './router.ts'
import { ShardmasterClient } from './shardmaster-client.ts'
import { type Entry, entryOf, versionOf, wasThere, writtenOf } from './unwrap-result.ts'
import { type KeyEvent, type KeyWatchOptions, watchKeys } from './watch-keys.ts'

export { nodesOf, placesOf } from '../shardmaster/config.ts'
export { ArgumentError } from './arguments.ts'
export type {
  AtomicOperation,
  AtomicOptions,
  AtomicResult,
  Check,
  OperationResult,
  Transaction,
} from './atomic.ts'
export type { ConfigView, PlanView } from './config-decode.ts'
export type { CountOptions, ListedKey, ListOptions } from './list.ts'
export type { Lock, LockOptions } from './lock.ts'
export type { Operation, Result, WriteCondition } from './operation.ts'
export { type Outcome, ShardglassError } from './problem.ts'
export type { CallOptions } from './retry.ts'
export {
  type ChangeOptions,
  ShardmasterClient,
  type ShardmasterClientOptions,
} from './shardmaster-client.ts'
export type { Entry } from './unwrap-result.ts'
export type { KeyEvent, KeyWatchOptions } from './watch-keys.ts'

export type ClerkOptions = AccessOptions & {
  /** Base URLs of the shardmasters, all or some. */
  readonly shardmasters?: readonly string[]
  /** Without shardmasters: base URLs of any nodes, which pass requests on by themselves. */
  readonly endpoints?: readonly string[]
  /** Default for calls without one of their own, in ms. */
  readonly timeoutMs?: number
  /** One attempt at one node, in ms. */
  readonly attemptTimeoutMs?: number
  /** How often it asks where everything is while no call tells it, in ms. */
  readonly refreshMs?: number
  /** W3C traceparent: all that this Clerk asks for belongs to that trace. */
  readonly traceParent?: string
}

export type WriteOptions = CallOptions & { readonly condition?: WriteCondition }
/** `ttlMs` sets the key's TTL, `keepTtl` keeps its current expiry. A put with neither removes the expiry. */
export type PutOptions = WriteOptions & { readonly ttlMs?: number; readonly keepTtl?: boolean }
/** `ttlMs` applies only if the counter has no expiry yet, so later adds do not extend it. */
export type AddOptions = WriteOptions & { readonly ttlMs?: number }
export type ReadOptions = CallOptions & { readonly consistency?: 'linearizable' | 'stale' }

export type BatchResult = Result | { readonly type: 'failed'; readonly error: ShardglassError }

const REFRESH_MS = 60_000
const CLERK_OPTIONS = new Map([
  ...CLIENT_OPTIONS,
  ['endpoints', isUrls],
  ['refreshMs', isPositiveMs],
])

export class Clerk {
  private readonly options: Omit<ClerkOptions, 'shardmasters' | 'endpoints' | 'refreshMs'> & {
    readonly token: string
  }
  private readonly connections: Connections
  /** Lists and atomic changes share no requests, and may wait for seconds: calls on one key do not wait behind them. */
  private readonly unbatched: Connections
  private readonly numbering = new Numbering()
  private readonly shardmasters: ShardmasterClient | null
  private readonly router: Router
  private readonly endRefresh: () => void
  private readonly attempts: Attempts

  /** Throws an ArgumentError on options that cannot be. */
  constructor(options: ClerkOptions) {
    checkOptions(options, CLERK_OPTIONS)
    const { shardmasters, endpoints = [], refreshMs = REFRESH_MS, ...common } = options
    const { token, settings } = accessOf(options, [...(shardmasters ?? []), ...endpoints])
    this.options = { ...common, token }
    this.connections = new Connections({ perNode: NODE_CONNECTIONS, ...settings })
    this.unbatched = new Connections({ perNode: 64, ...settings })
    this.shardmasters =
      shardmasters === undefined
        ? null
        : new ShardmasterClient({ ...common, shardmasters, endpoints })
    if (this.shardmasters === null && endpoints.length === 0) {
      throw new ArgumentError('no node was given')
    }
    this.router = new Router(this.shardmasters, [...endpoints])
    const { router, connections, numbering } = this
    this.attempts = new Attempts(this.options, { router, connections, numbering })
    this.endRefresh = this.router.keepUp(refreshMs)
  }

  /** Null when the key is absent. */
  get(key: string, options: ReadOptions = NO_OPTIONS): Promise<Entry | null> {
    return this.run(() => operationOf({ op: 'get', key }, options), options, entryOf)
  }

  /** A condition that does not hold is a ShardglassError `condition-failed`. */
  put(
    key: string,
    value: Uint8Array | string,
    options: PutOptions = NO_OPTIONS,
  ): Promise<{ readonly version: number }> {
    return this.run(() => operationOf({ op: 'put', key, value }, options), options, writtenOf)
  }

  /** Whether there was something to delete. */
  delete(key: string, options: WriteOptions = NO_OPTIONS): Promise<boolean> {
    return this.run(() => operationOf({ op: 'delete', key }, options), options, wasThere)
  }

  /** Lets the key live for so long from now; its value and version stay. Whether there is such a key. */
  touch(key: string, ttlMs: number, options: WriteOptions = NO_OPTIONS): Promise<boolean> {
    return this.run(() => operationOf({ op: 'touch', key, ttlMs }, options), options, wasThere)
  }

  /** Adds to a whole number, 0 where the key is absent, and gives the new one. */
  add(
    key: string,
    amount = 1,
    options: AddOptions = NO_OPTIONS,
  ): Promise<{ readonly value: number; readonly version: number }> {
    return this.run(
      () => operationOf({ op: 'add', key, amount }, options),
      options,
      result => {
        const version = versionOf(result)
        return { value: result.type === 'value' ? Number(result.value.toString()) : 0, version }
      },
    )
  }

  /**
   * All operations happen at once, if each key of `checks` has its version (0: it is absent); or none does. Keys may be
   * in any groups.
   */
  atomic(
    checks: readonly Check[],
    operations: readonly AtomicOperation[],
    options: AtomicOptions = NO_OPTIONS,
  ): Promise<AtomicResult> {
    const { numbering, router } = this
    return changeAll(checks, operations, options, { ...this.sources(), numbering, router })
  }

  /**
   * Runs `work`, which reads and writes through what it is given, and makes its writes happen at once: again from the
   * beginning where somebody else has changed what it read.
   */
  transact<T>(
    work: (transaction: Transaction) => Promise<T>,
    options: CallOptions = NO_OPTIONS,
  ): Promise<T> {
    return transact(this, work, options, this.options.timeoutMs ?? REQUEST_TIMEOUT_MS)
  }

  /**
   * Waits for the lock of this name, a key, in order of arrival. Holds it until `release`, or until it could not be
   * renewed within its TTL. Also elects a leader: see docs/develop/locks.md.
   */
  lock(name: string, options: LockOptions = NO_OPTIONS): Promise<Lock> {
    return takeLock(lockStore(name, this, this.router, this.sources()), name, options)
  }

  /** Sets decimal FNV-1a 32 of previous + value, and gives the previous value ('' if absent). */
  putHash(
    key: string,
    value: Uint8Array | string,
    options: WriteOptions = NO_OPTIONS,
  ): Promise<{ readonly previous: Buffer; readonly version: number }> {
    return this.run(
      () => operationOf({ op: 'puthash', key, value }, options),
      options,
      result => {
        const version = versionOf(result)
        return { previous: result.type === 'value' ? result.value : Buffer.alloc(0), version }
      },
    )
  }

  /** Writes only over version `expected` (null or 0: only if absent). Says which version is there. */
  cas(
    key: string,
    value: Uint8Array | string,
    expected: number | null,
    options: Omit<PutOptions, 'condition'> = NO_OPTIONS,
  ): Promise<{ readonly isWritten: boolean; readonly version: number | null }> {
    return this.run(
      () => casOf({ op: 'put', key, value }, expected, options),
      options,
      result => {
        if (result.type === 'conditionFailed') return { isWritten: false, version: result.version }
        return { isWritten: true, version: versionOf(result) }
      },
    )
  }

  /**
   * All at once, in no order among themselves. Each has its own outcome, a wrong operation too: only
   * wrong options, and what is no array, are thrown.
   */
  async batch(
    operations: readonly Operation[],
    options: CallOptions = NO_OPTIONS,
  ): Promise<readonly BatchResult[]> {
    checkOptions(options, CALL_OPTIONS)
    if (!Array.isArray(operations)) throw new ArgumentError('operations must be an array')
    const given: readonly Operation[] = operations
    const results = new Array<BatchResult>(given.length)
    let left = results.length
    if (left === 0) return results
    return new Promise((resolve, reject) => {
      const onResult = (index: number, result: BatchResult): void => {
        results[index] = result
        left -= 1
        if (left === 0) resolve(results)
      }
      const onError = (index: number, error: unknown): void => {
        const failed = failedBy(error)
        if (failed === null) reject(error)
        else onResult(index, failed)
      }
      const listener = { onResult, onError }
      for (const [index, operation] of given.entries()) {
        try {
          this.attempts.begin(operationOfBatch(operation), options, listener, index)
        } catch (error) {
          onError(index, error)
        }
      }
    })
  }

  /**
   * Keys of the whole cluster in the order of their bytes, fetched as they are read. One that is there all the time
   * comes exactly once, also while shards move.
   */
  list(options: ListOptions = NO_OPTIONS): AsyncGenerator<ListedKey> {
    return listKeys(options, this.sources())
  }

  /** How many keys `list` would give. */
  count(options: CountOptions = NO_OPTIONS): Promise<number> {
    return countKeys(options, this.sources())
  }

  /**
   * The keys that are there, and then each of their changes: those of one key in order, none missing and none twice,
   * whatever moves or breaks. Without end, but for the signal and `close`.
   */
  watch(options: KeyWatchOptions = NO_OPTIONS): AsyncGenerator<KeyEvent> {
    return watchKeys(options, this.sources())
  }

  private sources(): ListSources {
    const { unbatched: connections, router } = this
    const { timeoutMs = REQUEST_TIMEOUT_MS, token, traceParent } = this.options
    const trace = traceParent === undefined ? {} : { traceparent: traceParent }
    const headers = { authorization: `Bearer ${token}`, ...trace }
    const refresh = () => router.onNodeFailed()
    return { connections, headers, timeoutMs, nodes: call => router.nodes(call), refresh }
  }

  /** The newest configuration seen so far; null for a clerk without shardmasters. */
  async config(options: CallOptions = NO_OPTIONS): Promise<ConfigView | null> {
    checkOptions(options, CALL_OPTIONS)
    return this.router.latest(options)
  }

  /** Calls under way fail. */
  async close(): Promise<void> {
    this.endRefresh()
    const { connections, unbatched, shardmasters } = this
    await Promise.all([connections.close(), unbatched.close(), shardmasters?.close()])
  }

  /**
   * `give` makes of the result what the caller gets; `make` is called here, so that what it throws is
   * this call's alone.
   */
  private async run<T>(
    make: () => Operation,
    options: CallOptions,
    give: (result: Result) => T,
  ): Promise<T> {
    const result = new Promise<Result>((resolve, reject) => {
      this.attempts.begin(make(), options, {
        onResult: (_, value) => resolve(value),
        onError: (_, error) => reject(error),
      })
    })
    return give(await result)
  }
}

/** In a batch every failure has the same form. Null: it is a fault of ours. */
function failedBy(cause: unknown): BatchResult | null {
  if (cause instanceof ShardglassError) return { type: 'failed', error: cause }
  if (!(cause instanceof ArgumentError)) return null
  const { code, detail, outcome } = cause
  return { type: 'failed', error: new ShardglassError({ code, detail, outcome, cause }) }
}
