// One acquire request. The node queues for its client with the Clerk's lock code, on the gateway,
// and stops renewing once the lock is held.
//
// A retry never gets a stored result, which may describe a lock that has expired since. Instead the
// lock's value names the request, and a retry that finds its own value renews that lock. Attempts
// may overlap at different nodes, so none of them deletes such a lock: another attempt may already
// have reported it to the client.

import { conditionError } from '../../client/calls/unwrap-result.ts'
import { stopwatch } from '../../client/locks/lease.ts'
import { takeLock } from '../../client/locks/lock.ts'
import type { LockStore } from '../../client/locks/store.ts'
import { ShardglassError } from '../../client/problem.ts'
import { WAITED_MS } from '../../client/trace/context.ts'
import type { Condition } from '../../shardkv/kv/operation.ts'
import type { GatewayKeys } from './gateway-keys.ts'
import type { LockWatches } from './lock-watches.ts'

export type AcquireRequest = {
  readonly name: string
  readonly value: string
  readonly ttlMs: number
  readonly waitMs: number
  /** `value` is unique to an Idempotency-Key, and so identifies the request's other attempts. */
  readonly isRetryable: boolean
}

export type Lease = { readonly version: number; readonly remainingMs: number }

export class Acquisition {
  private readonly keys: GatewayKeys
  private readonly watches: LockWatches
  private readonly request: AcquireRequest
  private isHeld = false
  /** The lock was taken too late for this attempt, and is left to a retry or to its TTL. */
  private isAbandoned = false

  constructor(keys: GatewayKeys, watches: LockWatches, request: AcquireRequest) {
    this.keys = keys
    this.watches = watches
    this.request = request
  }

  /** Rejects with a ShardglassError, as `Clerk.lock` does. */
  async run(signal: AbortSignal): Promise<Lease> {
    const { name, value, ttlMs, waitMs: timeoutMs } = this.request
    const resumed = await this.resume()
    if (resumed !== null) return resumed
    try {
      const lock = await takeLock(this.store(), name, { value, ttlMs, timeoutMs, signal })
      const { version, remainingMs } = lock
      this.isHeld = true
      lock.detach()
      return { version, remainingMs }
    } catch (error) {
      throw this.isAbandoned && error instanceof ShardglassError ? error.asUnknown() : error
    }
  }

  /** Renews the lock if another attempt of this request holds it. */
  private async resume(): Promise<Lease | null> {
    const { name, value, ttlMs, isRetryable } = this.request
    const holder = isRetryable ? await this.keys.get(name) : null
    if (holder === null || holder.value.toString() !== value) return null
    const { version } = holder
    const sinceSent = stopwatch()
    const isRenewed = await this.keys.extend(name, holder.version, ttlMs)
    const remainingMs = ttlMs - sinceSent()
    return isRenewed && remainingMs > 0 ? { version, remainingMs } : null
  }

  private store(): LockStore {
    const { keys, watches } = this
    const { name } = this.request
    return {
      graceMs: keys.routing.deadlineMs,
      list: prefix => keys.list({ name, prefix }, false),
      watch: (key, signal) => watches.events(keys, key, signal),
      clerk: {
        get: key => keys.get(key),
        put: async (key, value, { ttlMs, condition, [WAITED_MS]: waitedMs = 0 }) => {
          const write = { op: 'put', value: Buffer.from(value), ttlMs } as const
          const expected: Condition =
            'ifVersion' in condition
              ? { type: 'ifVersion', version: condition.ifVersion }
              : { type: 'ifAbsent' }
          let version = await keys.write(key, write, expected, Math.round(waitedMs))
          if (key === name) version ??= (await this.resume())?.version ?? null
          if (version === null) throw conditionError(null)
          return { version }
        },
        touch: (key, ttlMs, { condition }) => this.renew(key, condition.ifVersion, ttlMs),
        delete: (key, { condition }) => this.delete(key, condition.ifVersion),
      },
    }
  }

  /** Another attempt may have granted the lock meanwhile, and the client may have extended it. */
  private async renew(key: string, version: number, ttlMs: number): Promise<boolean> {
    if (key !== this.request.name) return this.keys.touch(key, version, ttlMs)
    const holder = await this.keys.get(key)
    return holder?.version === version && this.keys.extend(key, version, ttlMs)
  }

  private async delete(key: string, version: number): Promise<boolean> {
    const { keys, request } = this
    if (key === request.name && request.isRetryable) {
      this.isAbandoned = true
      return false
    }
    return this.isHeld ? this.watches.handOver(keys, key, version) : keys.delete(key, version)
  }
}
