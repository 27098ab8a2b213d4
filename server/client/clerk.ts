// The client library's entry point. A Clerk routes each operation to the group that owns its key.
// All attempts of a write share one request number, so the write happens at most once. An error
// states whether the call may still take effect.

import { REQUEST_TIMEOUT_MS } from '../base/limits.ts'
import type { PacedKind } from '../shardkv/kv/operation.ts'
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
  commitAtomic,
  type Transaction,
  transact,
} from './atomic/atomic.ts'
import { CommitTurns } from './atomic/commit-turns.ts'
import { BULK_KEYS, type BulkKeys, pacedHeader } from './bulk/bulk-keys.ts'
import { type DeletePrefixOptions, deletePrefix } from './bulk/delete-prefix.ts'
import {
  type CountOptions,
  countKeys,
  type ListedKey,
  type ListOptions,
  type ListSources,
  listKeys,
  listPage,
} from './bulk/list.ts'
import { readSizes, type Sizes, type SizesOptions } from './bulk/sizes.ts'
import { Attempts } from './calls/attempts.ts'
import { casOf, operationOf, operationOfBatch } from './calls/build-operation.ts'
import { type Lane, laneOf } from './calls/lanes.ts'
import { NODE_CONNECTIONS } from './calls/node-queue.ts'
import { Numbering } from './calls/numbering.ts'
import type { Operation, Result, WriteCondition } from './calls/operation.ts'
import type { CallOptions } from './calls/retry.ts'
import {
  type Counter,
  counterOf,
  type Entry,
  entryOf,
  keyExisted,
  versionOf,
  writtenOf,
} from './calls/unwrap-result.ts'
import { type AccessOptions, accessOf } from './connection/client-access.ts'
import { Connections } from './connection/connections.ts'
import { type LockInfo, lockInfo } from './locks/info.ts'
import { type Lock, type LockOptions, takeLock } from './locks/lock.ts'
import { type LockStore, lockStore } from './locks/store.ts'
import { ShardglassError } from './problem.ts'
import { Relays } from './relay/relays.ts'
import { KEYS_PROBE, type KeysProbe, servesKeys } from './routing/fallback.ts'
import { ROUTED_ACCESS, type RoutedAccess } from './routing/routed-access.ts'
import { Router } from './routing/router.ts'
import { ShardmasterClient } from './shardmaster/client.ts'
import type { ConfigView } from './shardmaster/config-decode.ts'
import { type CallTrace, traceHeaders } from './trace/callers.ts'
import { type TraceFinder, type TraceOptions, traceFinder } from './trace/context.ts'
import { type WaitOptions, waitForChange } from './watch/key-wait.ts'
import { type KeyEvent, type KeyWatchOptions, watchKeys } from './watch/watch-keys.ts'

export { nodesOf, placesOf } from '../shardmaster/config/config.ts'
export { ArgumentError } from './arguments.ts'
export type {
  AtomicOperation,
  AtomicOptions,
  AtomicResult,
  Check,
  OperationResult,
  Transaction,
} from './atomic/atomic.ts'
export { type DeletePrefixOptions, PartialDeleteError } from './bulk/delete-prefix.ts'
export type { CountOptions, ListedKey, ListOptions } from './bulk/list.ts'
export type { FolderSize, Size, Sizes, SizesOptions } from './bulk/sizes.ts'
export type { Operation, Result, WriteCondition } from './calls/operation.ts'
export type { CallOptions } from './calls/retry.ts'
export type { Counter, Entry } from './calls/unwrap-result.ts'
export type { LockClient, LockInfo } from './locks/info.ts'
export type { Lock, LockOptions } from './locks/lock.ts'
export { type ErrorCode, hasCode, type Outcome, ShardglassError } from './problem.ts'
export {
  type ChangeOptions,
  ShardmasterClient,
  type ShardmasterClientOptions,
} from './shardmaster/client.ts'
export type { ConfigView, PlanView } from './shardmaster/config-decode.ts'
export type { WaitOptions } from './watch/key-wait.ts'
export type { KeyEvent, KeyWatchOptions } from './watch/watch-keys.ts'

export type ClerkOptions = AccessOptions & {
  /** Base URLs of shardmasters or API ports. Requests then go to each key's group, directly if possible. */
  readonly shardmasters?: readonly string[]
  /** Base URLs of any nodes. They forward requests without `shardmasters`, or while those are down. */
  readonly endpoints?: readonly string[]
  /** Default timeout of a call across all its attempts, in ms. */
  readonly timeoutMs?: number
  /** Gives up an attempt after this many ms of silence. By default, only if its node proves dead. */
  readonly attemptTimeoutMs?: number
  /** How often the configuration is refreshed in the background, in ms. Default 60,000. */
  readonly refreshMs?: number
  /** A W3C traceparent for all requests, except those of calls that have their own. */
  readonly traceParent?: string
}

export type WriteOptions = CallOptions & { readonly condition?: WriteCondition }
/**
 * The options of a put. `ttlMs` sets the key's TTL, and `keepTtl` keeps its current expiry. A put
 * with neither removes the expiry.
 */
export type PutOptions = WriteOptions & { readonly ttlMs?: number; readonly keepTtl?: boolean }
/** `ttlMs` applies only if the counter has no expiry yet, so later adds do not extend it. */
export type AddOptions = WriteOptions & { readonly ttlMs?: number }
/** Reads are linearizable by default. A `stale` read may return an older value. */
export type ReadOptions = CallOptions & { readonly consistency?: 'linearizable' | 'stale' }

/** The outcome of one operation of `Clerk.batch`. */
export type BatchResult = Result | { readonly type: 'failed'; readonly error: ShardglassError }

const REFRESH_MS = 60_000
const CLERK_OPTIONS = new Map([
  ...CLIENT_OPTIONS,
  ['endpoints', isUrls],
  ['refreshMs', isPositiveMs],
])

/**
 * A client for the keys of a cluster. Create one, share it between concurrent callers, and `close`
 * it when done.
 *
 * Calls retry until their timeout. They reject with an `ArgumentError` for invalid arguments, or
 * with a `ShardglassError` whose `outcome` states whether a write may have been applied.
 */
export class Clerk {
  private readonly options: Omit<ClerkOptions, 'shardmasters' | 'endpoints' | 'refreshMs'> & {
    readonly token: string
  }
  private readonly connections: Connections
  /**
   * The connections for lists, watches and transactions, which may take seconds and must not block
   * other calls.
   */
  private readonly unbatched: Connections
  /** The connections on which locks read their queues, which must not wait for `unbatched`. */
  private readonly lockReads: Connections
  /** The writes of locks, which pass all other calls. */
  private readonly lockWrites: LockStore['clerk'] = {
    get: (key, options) => this.get(key, options),
    put: (key, value, options) =>
      this.run(() => operationOf({ op: 'put', key, value }, options), options, writtenOf, 'lock'),
    touch: (key, ttlMs, options) =>
      this.run(
        () => operationOf({ op: 'touch', key, ttlMs }, options),
        options,
        keyExisted,
        'lock',
      ),
    delete: (key, options) =>
      this.run(() => operationOf({ op: 'delete', key }, options), options, keyExisted, 'lock'),
  }
  private readonly shares: Connections[] = []
  private readonly numbering = new Numbering()
  private readonly turns = new CommitTurns()
  private readonly shardmasters: ShardmasterClient | null
  private readonly router: Router
  private readonly endRefresh: () => void
  private readonly attempts: Attempts
  private readonly traceOf: TraceFinder

  /** Throws an `ArgumentError` on invalid options. */
  constructor(options: ClerkOptions) {
    checkOptions(options, CLERK_OPTIONS)
    const { shardmasters, endpoints = [], refreshMs = REFRESH_MS, ...common } = options
    const given = [...(shardmasters ?? []), ...endpoints]
    const { token, settings: access } = accessOf(options, given)
    const peerProbe = (options as { [KEYS_PROBE]?: KeysProbe })[KEYS_PROBE]
    // A relay shows no certificate, without which nodes refuse the peer token.
    const settings = { ...access, relays: new Relays(peerProbe ? [] : given) }
    this.options = { ...common, token }
    this.traceOf = traceFinder(options.traceParent)
    this.connections = new Connections({ perNode: NODE_CONNECTIONS, ...settings })
    this.unbatched = this.connections.share(64)
    this.lockReads = this.connections.share(64)
    this.shardmasters =
      shardmasters === undefined
        ? null
        : new ShardmasterClient({ ...common, shardmasters, endpoints }, this.connections)
    if (this.shardmasters === null && endpoints.length === 0) {
      throw new ArgumentError('no node was given')
    }
    this.router = new Router(
      this.shardmasters,
      // A single address with TLS may be an API port, which serves keys without the shardmasters.
      given.length === 1 && given[0]?.startsWith('https:') ? given : [...endpoints],
      base => this.connections.probe(base),
      servesKeys(this.connections, token, peerProbe),
    )
    const { router, connections, numbering } = this
    this.attempts = new Attempts(this.options, { router, connections, numbering })
    this.endRefresh = this.router.startRefreshing(refreshMs)
  }

  /** Reads a key's value and version. Resolves to null if the key is absent. */
  get(key: string, options: ReadOptions = NO_OPTIONS): Promise<Entry | null> {
    return this.run(() => operationOf({ op: 'get', key }, options), options, entryOf)
  }

  /**
   * Writes a value, and resolves to the key's new version. Rejects with `condition-failed` if
   * `options.condition` does not hold.
   */
  put(
    key: string,
    value: Uint8Array | string,
    options: PutOptions = NO_OPTIONS,
  ): Promise<{ readonly version: number }> {
    return this.run(() => operationOf({ op: 'put', key, value }, options), options, writtenOf)
  }

  /** Deletes a key. Resolves to whether the key existed. */
  delete(key: string, options: WriteOptions = NO_OPTIONS): Promise<boolean> {
    return this.run(() => operationOf({ op: 'delete', key }, options), options, keyExisted)
  }

  /**
   * Deletes all keys with a prefix, which must not be empty, and resolves to their number. It is
   * not atomic: keys written meanwhile may remain, and after a `PartialDeleteError` another call
   * deletes the rest. `timeoutMs` applies to each page and batch.
   */
  deletePrefix(prefix: string, options: DeletePrefixOptions = NO_OPTIONS): Promise<number> {
    return deletePrefix(kind => this[BULK_KEYS](kind), prefix, options)
  }

  /** For use within Shardglass. Long polls would exhaust any limit on its connections. */
  [ROUTED_ACCESS](): RoutedAccess {
    const connections = this.connections.share(Number.POSITIVE_INFINITY)
    this.shares.push(connections)
    return { router: this.router, connections, token: this.options.token }
  }

  /** For use within Shardglass. Paced calls have their own queues, so no other waits with them. */
  [BULK_KEYS](pacedAs?: PacedKind): BulkKeys {
    const { router, unbatched: connections, numbering } = this
    const attempts =
      pacedAs === undefined
        ? this.attempts
        : new Attempts({ ...this.options, pacedAs }, { router, connections, numbering })
    const sources = (options: CallOptions): ListSources => {
      const usual = this.sources(options)
      return { ...usual, headers: { ...usual.headers, ...pacedHeader(pacedAs) } }
    }
    return {
      list: (options = NO_OPTIONS) => listKeys(options, sources(options)),
      page: options => listPage(options, sources(options)),
      batch: (operations, options = NO_OPTIONS) =>
        runBatch(attempts, operations, options, this.traceOf(options)),
      config: (options = NO_OPTIONS) => router.ready(options),
    }
  }

  /**
   * Sets a key to expire `ttlMs` from now, keeping its value and version. Resolves to whether the
   * key exists.
   */
  touch(key: string, ttlMs: number, options: WriteOptions = NO_OPTIONS): Promise<boolean> {
    return this.run(() => operationOf({ op: 'touch', key, ttlMs }, options), options, keyExisted)
  }

  /**
   * Atomically adds `amount` to an integer counter, and resolves to the new value and its
   * remaining TTL. An absent key counts as 0.
   */
  add(key: string, amount = 1, options: AddOptions = NO_OPTIONS): Promise<Counter> {
    return this.run(() => operationOf({ op: 'add', key, amount }, options), options, counterOf)
  }

  /**
   * Applies all `operations` atomically if every key in `checks` has the given version (0: absent),
   * and otherwise applies none. The keys may belong to any groups.
   */
  atomic(
    checks: readonly Check[],
    operations: readonly AtomicOperation[],
    options: AtomicOptions = NO_OPTIONS,
  ): Promise<AtomicResult> {
    const { numbering, router } = this
    return commitAtomic(checks, operations, options, {
      ...this.sources(options),
      numbering,
      router,
    })
  }

  /**
   * Runs `work` as a serializable transaction, and resolves to its result. Writes are buffered and
   * committed atomically. If another client changes a key that was read, `work` runs again, so it
   * should have no other side effects.
   */
  transact<T>(
    work: (transaction: Transaction) => Promise<T>,
    options: CallOptions = NO_OPTIONS,
  ): Promise<T> {
    return transact(this, work, options, this.options.timeoutMs ?? REQUEST_TIMEOUT_MS, this.turns)
  }

  /**
   * Acquires the lock stored in the key `name`; waiters are served in order of arrival. The lock is
   * held until `release`, or until it cannot be renewed within its TTL. For leader election, see
   * docs/develop/locks.md.
   */
  lock(name: string, options: LockOptions = NO_OPTIONS): Promise<Lock> {
    const sources = { ...this.sources(options), connections: this.lockReads }
    return takeLock(lockStore(name, this.lockWrites, this.router, sources), name, options)
  }

  /** Reads who holds the lock `name`, and who waits for it. `timeoutMs` applies to each request. */
  lockInfo(name: string, options: CallOptions = NO_OPTIONS): Promise<LockInfo> {
    return lockInfo(
      this,
      lockStore(name, this.lockWrites, this.router, this.sources(options)),
      name,
      options,
    )
  }

  /**
   * Replaces the value with the decimal FNV-1a 32 hash of the previous value followed by `value`.
   * Resolves to the previous value, which is empty if the key was absent.
   */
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

  /**
   * Compare-and-swap: writes only if the key is at version `expected` (null or 0: absent).
   * `version` is the new version if the value was written, otherwise the key's current one.
   */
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
   * Runs operations concurrently, in no particular order and not atomically. `results[i]` is the
   * outcome of `operations[i]`, even if that operation is invalid. Rejects only if the options are
   * invalid or `operations` is not an array.
   */
  async batch(
    operations: readonly Operation[],
    options: CallOptions = NO_OPTIONS,
  ): Promise<readonly BatchResult[]> {
    checkOptions(options, CALL_OPTIONS)
    if (!Array.isArray(operations)) throw new ArgumentError('operations must be an array')
    return runBatch(this.attempts, operations, options, this.traceOf(options))
  }

  /**
   * Iterates over keys in byte order, fetching pages on demand. The listing is not a snapshot, but
   * a key that exists throughout appears exactly once, even while shards move. `timeoutMs` applies
   * to each page.
   */
  list(options: ListOptions = NO_OPTIONS): AsyncGenerator<ListedKey> {
    return listKeys(options, this.sources(options))
  }

  /** Counts the keys that `list` would return. */
  count(options: CountOptions = NO_OPTIONS): Promise<number> {
    return countKeys(options, this.sources(options))
  }

  /**
   * The keys and bytes of the largest folders below a prefix. A large prefix is estimated, and takes
   * a few seconds.
   */
  sizes(options: SizesOptions = NO_OPTIONS): Promise<Sizes> {
    return readSizes(options, this.sources(options))
  }

  /**
   * Yields the existing keys, then every change. Each key's changes arrive in order and exactly
   * once, across failovers and shard moves. Runs until the signal is aborted or the Clerk is
   * closed.
   */
  watch(options: KeyWatchOptions = NO_OPTIONS): AsyncGenerator<KeyEvent> {
    return watchKeys(options, this.sources(options))
  }

  /**
   * Waits until the key no longer has `version` (null or 0: absent), and resolves to its latest
   * state, as `get` does. Versions in between may be skipped.
   */
  waitForChange(
    key: string,
    version: number | null,
    options: WaitOptions = NO_OPTIONS,
  ): Promise<Entry | null> {
    return waitForChange(this, key, version, options)
  }

  private sources(options: TraceOptions): ListSources {
    const { unbatched: connections, router } = this
    const { timeoutMs = REQUEST_TIMEOUT_MS, token, traceParent } = this.options
    const trace = traceParent === undefined ? {} : { traceparent: traceParent }
    const headers = {
      authorization: `Bearer ${token}`,
      ...trace,
      ...traceHeaders(this.traceOf(options)),
    }
    const refresh = () => router.onNodeFailed()
    return { connections, headers, timeoutMs, nodes: call => router.nodes(call), refresh }
  }

  /** The newest configuration seen so far; null for a Clerk without `shardmasters`. */
  async config(options: CallOptions = NO_OPTIONS): Promise<ConfigView | null> {
    checkOptions(options, CALL_OPTIONS)
    return this.router.latest(options)
  }

  /** Closes all connections. Calls in flight fail. */
  async close(): Promise<void> {
    this.endRefresh()
    const { connections, unbatched, lockReads, shardmasters } = this
    const all = [connections, unbatched, lockReads, shardmasters, ...this.shares]
    await Promise.all(all.map(one => one?.close()))
  }

  /**
   * Runs one operation and converts its result with `unwrap`. `build` is called in here, so that an
   * invalid argument rejects the promise instead of throwing synchronously.
   */
  private async run<T>(
    build: () => Operation,
    options: CallOptions,
    unwrap: (result: Result) => T,
    lane?: Lane,
  ): Promise<T> {
    const result = new Promise<Result>((resolve, reject) => {
      const operation = build()
      this.attempts.begin(operation, options, lane ?? laneOf(operation), this.traceOf(options), {
        onResult: (_, value) => resolve(value),
        onError: (_, error) => reject(error),
      })
    })
    return unwrap(await result)
  }
}

async function runBatch(
  attempts: Attempts,
  operations: readonly Operation[],
  options: CallOptions,
  trace: CallTrace | null,
): Promise<readonly BatchResult[]> {
  const results = new Array<BatchResult>(operations.length)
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
    for (const [index, operation] of operations.entries()) {
      try {
        attempts.begin(operationOfBatch(operation), options, 'bulk', trace, listener, index)
      } catch (error) {
        onError(index, error)
      }
    }
  })
}

/** Converts an error to a batch result. Null for an unexpected error, which is a bug. */
function failedBy(cause: unknown): BatchResult | null {
  if (cause instanceof ShardglassError) return { type: 'failed', error: cause }
  if (!(cause instanceof ArgumentError)) return null
  const { code, detail, outcome } = cause
  return { type: 'failed', error: new ShardglassError({ code, detail, outcome, cause }) }
}
