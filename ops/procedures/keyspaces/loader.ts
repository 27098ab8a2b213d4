// Drives the load of one keyspace (shardkv/keyspaces/load.ts), for an import or a restore. It writes
// only what differs, so the same pass copies, resumes and compares.

import type {
  Environment,
  KeyspaceClient,
} from '../../../server/client/keyspaces/keyspace-client.ts'
import { hasCode, ShardglassError } from '../../../server/client/problem.ts'
import { collectAfter } from '../../../server/process/young-garbage.ts'
import {
  type Call,
  type Cursor,
  LOAD_ITEMS_MAX,
  type LoadedKey,
  type LoadedLease,
  type LoadPurpose,
} from '../../../server/shardkv/keyspaces/calls.ts'
import { LEAST_LIMITS } from '../../../server/shardkv/keyspaces/limits.ts'
import type { Result, ResultOf, Status } from '../../../server/shardkv/keyspaces/results.ts'
import { RestoreError } from '../restore/target.ts'
import { deletionOf, differences, type Pages } from './differences.ts'
import { excessOf, overQuota } from './survey.ts'

export type LoaderOptions = {
  readonly name: string
  readonly client: KeyspaceClient
  /** For each call. */
  readonly timeoutMs: number
  /** Awaited before this many bytes are sent. */
  readonly throttle?: (bytes: number) => Promise<void>
  /** How long the cluster may be away during the load, and whom to tell. Default: not at all. */
  readonly outages?: {
    readonly waitMs: number
    readonly onWait: (cause: string) => void
    readonly onBack: () => void
  }
}

/** The keys that a pass has left in the keyspace so far, and how many keys it has changed. */
export type Tally = { keys: number; bytes: number; changed: number }

/** Lease → its TTL in seconds. */
export type Leases = ReadonlyMap<bigint, number>

/** These two bound what the group's other clients wait behind. */
const CALL_BYTES = 256 * 1024
const CALLS_IN_FLIGHT_MAX = 4
const POLL_MS = 20
const OUTAGE_POLL_MS = 500
/** The statuses of HTTP that waiting does not change. */
const REFUSALS = [400, 401, 403, 409, 413]

export class Loader {
  readonly name: string
  readonly id: number
  readonly environment: Environment
  /** Whether this loader may have closed the keyspace, and not opened it again. */
  isClosed = false
  private readonly options: LoaderOptions
  /** Each `begin` draws a new one, so that calls of an earlier attempt cannot arrive late. */
  private loader = 0
  private hasBegun = false
  private readonly inFlight: Promise<unknown>[] = []
  private unsent: LoadedKey[] = []
  private unsentBytes = 0
  /** The keyspace's own are read once a key exceeds these. */
  private limits = LEAST_LIMITS

  constructor(options: LoaderOptions) {
    this.name = options.name
    this.id = options.client.id
    this.environment = options.client.environment
    this.options = options
  }

  status(): Promise<Status> {
    return this.call({ type: 'status' }, 'status')
  }

  /** Closes the keyspace, and waits until it is wiped. Leased keys stay, and an earlier load's. */
  async begin(
    load: { readonly purpose: LoadPurpose; readonly replaces: boolean; readonly asOf: number },
    onWait: (status: Status) => void,
  ): Promise<void> {
    await this.wiped(onWait)
    this.isClosed = true
    this.loader = this.environment.randomId()
    // Another loader may have opened the keyspace since this one began.
    const replaces = load.replaces && !this.hasBegun
    await this.call({ type: 'beginLoad', loader: this.loader, ...load, replaces }, 'done')
    this.hasBegun = true
    await this.wiped(onWait)
  }

  /** Repeats `load`, which calls `begin`, after each outage of the cluster. */
  async persistently<T>(load: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await load()
      } catch (error) {
        const { loading } = await this.statusAfter(error)
        if (this.hasBegun && loading === null) throw this.superseded()
        this.inFlight.length = 0
        this.unsent = []
        this.unsentBytes = 0
      }
    }
  }

  /** Waits for the cluster, if `error` is of an outage. Otherwise it throws that. */
  private async statusAfter(error: unknown): Promise<Status> {
    const { outages } = this.options
    if (outages === undefined || !isOutage(error)) throw error
    outages.onWait(error.message)
    for (const endAt = this.environment.nowMs() + outages.waitMs; ;) {
      await this.environment.sleep(OUTAGE_POLL_MS)
      try {
        const status = await this.status()
        outages.onBack()
        return status
      } catch (again) {
        if (!isOutage(again) || this.environment.nowMs() >= endAt) throw again
      }
    }
  }

  private async wiped(onWait: (status: Status) => void): Promise<void> {
    for (;;) {
      const status = await this.status()
      if (status.loading === null || !status.isSweeping) return
      onWait(status)
      await this.environment.sleep(POLL_MS)
    }
  }

  /** Yields the keyspace's keys. Unless it is closed, each page has another revision. */
  async *keys(): Pages {
    let cursor: Cursor | null = null
    do {
      const { outcome }: ResultOf<'done'> = await this.call({ type: 'allKeys', cursor }, 'done')
      if (outcome?.type !== 'op' || outcome.page === null) throw new Error('a read lacks its page')
      yield outcome.page.entries
      cursor = outcome.page.next
    } while (cursor !== null)
  }

  /** Lease → when it falls due, in ms of the shard's clock. */
  async leases(): Promise<ReadonlyMap<bigint, number>> {
    const leases = new Map<bigint, number>()
    let from: bigint | null = null
    do {
      const page: ResultOf<'leases'> = await this.call({ type: 'allLeases', from }, 'leases')
      for (const [at, lease] of page.leases.entries()) leases.set(lease, page.dueAt[at] ?? 0)
      from = page.next
    } while (from !== null)
    return leases
  }

  /** Makes the keyspace's keys equal to the source's; with `keepsLeases`, those without a lease. */
  async match(
    source: Pages,
    onProgress: (tally: Tally) => void,
    policy = { keepsLeases: false },
  ): Promise<Tally> {
    const tally = { keys: 0, bytes: 0, changed: 0 }
    for await (const { type, entry } of differences(source, this.keys(), policy)) {
      if (type === 'released') continue
      if (type !== 'unchanged' && type !== 'leased') {
        tally.changed += 1
        await this.set(type === 'extra' ? deletionOf(entry.key) : entry)
      }
      if (type === 'extra') continue
      tally.bytes += entry.key.length + entry.value.length
      collectAfter(entry.value.length)
      if (tally.keys++ % LOAD_ITEMS_MAX === 0) onProgress(tally)
    }
    await this.flush()
    return tally
  }

  /** Calls may overtake each other, so `flush` must come between two changes of one key. */
  async set(entry: LoadedKey): Promise<void> {
    if (excessOf(entry, this.limits, this.name) !== null) {
      this.limits = (await this.status()).limits ?? LEAST_LIMITS
      const excess = excessOf(entry, this.limits, this.name)
      if (excess !== null) throw new RestoreError('conflict', excess)
    }
    this.unsent.push(entry)
    this.unsentBytes += entry.key.length + entry.value.length
    if (this.unsent.length === LOAD_ITEMS_MAX || this.unsentBytes >= CALL_BYTES) await this.send()
  }

  async flush(): Promise<void> {
    if (this.unsent.length > 0) await this.send()
    await Promise.all(this.inFlight.splice(0))
  }

  /** Makes the keyspace's leases equal to these, except that one with keys stays. */
  async matchLeases(leases: Leases): Promise<void> {
    const changes: LoadedLease[] = Array.from(leases, ([lease, seconds]) => ({ lease, seconds }))
    for (const lease of (await this.leases()).keys())
      if (!leases.has(lease)) changes.push({ lease, seconds: 0 })
    for (let at = 0; at < changes.length; at += LOAD_ITEMS_MAX) {
      const some = changes.slice(at, at + LOAD_ITEMS_MAX)
      await this.call({ type: 'load', loader: this.loader, keys: [], leases: some }, 'done')
    }
  }

  /** Opens the keyspace above `revision`, if it has as many keys as its source and room for more. */
  async end({ revision, keys }: Pick<Status, 'revision' | 'keys'>): Promise<Status> {
    const status = await this.status()
    if (status.loading === null) throw this.superseded()
    if (status.bytes >= status.quota) throw this.overQuota(status)
    if (status.keys !== keys)
      throw new RestoreError('conflict', `${this.name} has ${status.keys} keys, not ${keys}`)
    const ended = await this.call({ type: 'endLoad', loader: this.loader, revision }, 'done').catch(
      async (error: unknown) => {
        const after = await this.statusAfter(error)
        return after.loading === null ? after : Promise.reject(error)
      },
    )
    this.isClosed = false
    return { ...status, revision: ended.revision }
  }

  private async send(): Promise<void> {
    const call = { type: 'load', loader: this.loader, keys: this.unsent, leases: [] } as const
    await this.options.throttle?.(this.unsentBytes)
    this.unsent = []
    this.unsentBytes = 0
    const sent = this.call(call, 'done')
    // The failure is thrown when its turn comes, here or in `flush`.
    sent.catch(() => undefined)
    if (this.inFlight.push(sent) === CALLS_IN_FLIGHT_MAX) await this.inFlight.shift()
  }

  private async call<Type extends Result['type']>(call: Call, type: Type): Promise<ResultOf<Type>> {
    const { client, timeoutMs } = this.options
    const result = await client.call(call, { deadlineAt: client.environment.nowMs() + timeoutMs })
    if (result.type === type) return result as ResultOf<Type>
    const failure = result.type === 'failed' ? result.failure : result.type
    if (failure === 'noSpace') throw this.overQuota(await this.status())
    if (failure === 'superseded') throw this.superseded()
    if (failure !== 'notEmpty' && failure !== 'missing')
      throw new Error(`a call on ${this.name} failed: ${failure}`)
    this.isClosed = false
    if (failure === 'notEmpty') throw notEmpty(this.name, await this.status())
    throw new RestoreError('conflict', `${this.name} was deleted meanwhile`)
  }

  private superseded(): RestoreError {
    this.isClosed = false
    const causes = 'another import or restore, or a recovery, has taken over'
    return new RestoreError('conflict', `${causes} ${this.name}: after a recovery, run this again`)
  }

  private overQuota({ quota }: Status): RestoreError {
    return overQuota(this.name, quota, 'the keys do not fit')
  }
}

function isOutage(error: unknown): error is ShardglassError {
  if (!(error instanceof ShardglassError) || hasCode(error, 'shard-lost', 'disk-full')) return false
  return !REFUSALS.includes(error.status ?? 0)
}

export function notEmpty(name: string, { loading, keys, leases }: Status): RestoreError {
  const state =
    loading === null
      ? `is not empty (keys: ${keys}, leases: ${leases})`
      : `has an unfinished ${loading === 'importing' ? 'import' : 'restore'}`
  const advice = `give another name, or run shardctl keyspace delete ${name}`
  return new RestoreError('not-empty', `the keyspace ${name} ${state}: ${advice}`)
}
