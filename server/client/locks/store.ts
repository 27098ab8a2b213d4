// The cluster operations that a lock needs. Lists and watches go to the replica that serves the
// lock's key, like the writes, so they never wait for a node of another group or for one that is
// known to be unresponsive.

import { shardOf } from '../../shardmaster/config/config.ts'
import { type ListedKey, type ListSources, listKeys, queryOf } from '../bulk/list.ts'
import { keyBytes } from '../calls/operation.ts'
import type { CallOptions } from '../calls/retry.ts'
import { timeHeaders } from '../calls/time-headers.ts'
import type { Entry } from '../calls/unwrap-result.ts'
import { failure } from '../connection/connections.ts'
import { errorOf, readProblem, ShardglassError } from '../problem.ts'
import type { Router, Target } from '../routing/router.ts'
import { type KeyEvent, watchKeys } from '../watch/watch-keys.ts'

type PutOptions = CallOptions & {
  readonly ttlMs: number
  readonly condition: { readonly ifAbsent: true } | { readonly ifVersion: number }
}
type IfVersion = CallOptions & { readonly condition: { readonly ifVersion: number } }

/** Implemented on a Clerk below, and on a node's gateway in http/locks/. */
export type LockStore = {
  readonly clerk: {
    get(key: string, options: CallOptions): Promise<Entry | null>
    put(key: string, value: string, options: PutOptions): Promise<{ readonly version: number }>
    touch(key: string, ttlMs: number, options: IfVersion): Promise<boolean>
    delete(key: string, options: IfVersion): Promise<boolean>
  }
  /** Overrides how long a call may take to finish its requests once its wait is over. */
  readonly graceMs?: number
  /** The keys with this prefix in the lock's shard. */
  list(prefix: string, signal: AbortSignal): AsyncIterable<ListedKey>
  watch(key: string, signal: AbortSignal): AsyncIterable<KeyEvent>
}

export type RoutedLockStore = LockStore & {
  listValues(prefix: string, options: CallOptions): AsyncIterable<ListedKey>
}

export function lockStore(
  name: string,
  clerk: LockStore['clerk'],
  router: Router,
  sources: ListSources,
): RoutedLockStore {
  let target: Target | null = null
  let shard: number | null = null
  const tlsFailures = new Set<string>()
  const routed: ListSources = {
    ...sources,
    others: base => router.othersFor(base, keyBytes(name)),
    isPartial: true,
    async nodes(options) {
      await router.ready(options)
      target = router.target(keyBytes(name))
      return target === null ? [] : [target.base]
    },
    refresh() {
      if (target !== null) router.suspect(target)
      sources.refresh()
    },
  }
  async function findShard(signal: AbortSignal): Promise<number> {
    const config = await router.ready({ signal })
    if (config !== null) return shardOf(keyBytes(name), config.partitioner, config.shards.length)
    return lookUpShard(name, routed, signal).catch(error => {
      throw unlessOthersRemain(error)
    })
  }
  /**
   * Turns a TLS error into `unreachable`, which the caller retries, until TLS has failed at every
   * endpoint.
   */
  function unlessOthersRemain(error: unknown): unknown {
    if (!(error instanceof ShardglassError) || error.code !== 'tls' || target === null) return error
    tlsFailures.add(target.base)
    if (target.servers.every(url => tlsFailures.has(url))) return error
    return new ShardglassError({ ...error, code: 'unreachable', cause: error })
  }
  return {
    clerk,
    async *list(prefix, signal) {
      shard ??= await findShard(signal)
      yield* listKeys({ prefix, shard, signal }, routed)
    },
    async *listValues(prefix, options) {
      shard ??= await findShard(options.signal ?? new AbortController().signal).catch(() => null)
      // If the lookup failed, a list of all shards finds the same keys, and has its own retries.
      const where = shard === null ? { prefix } : { prefix, shard }
      yield* listKeys({ ...options, ...where, values: true }, routed)
    },
    watch: (key, signal) => watchKeys({ key, signal }, routed),
  }
}

/**
 * Learns a key's shard from the response headers of a read. A Clerk with only `endpoints` needs
 * this, because it has no configuration.
 */
async function lookUpShard(
  key: string,
  sources: ListSources,
  signal: AbortSignal,
): Promise<number> {
  const { connections, headers, timeoutMs } = sources
  const [base = ''] = await sources.nodes({ signal })
  const path = `/v1/kv?${queryOf({ key, consistency: 'stale' })}`
  const request = {
    method: 'GET',
    path,
    headers: { ...headers, ...timeHeaders(timeoutMs) },
  } as const
  const evidence = { others: () => sources.others?.(base) ?? [], copy: () => request }
  const response = await connections.exchange(base, request, { timeoutMs, evidence, signal })
  if (response.type === 'answer' && [200, 404].includes(response.status)) {
    const shard = Number(response.headers['shardglass-shard'])
    if (Number.isInteger(shard)) return shard
  }
  sources.refresh()
  if (response.type === 'failed') throw failure(response, false, base)
  throw errorOf(readProblem(response.status, response.body), response.status, false)
}
