// One stream of etcd's Watch service: its requests, which take effect in their order, and its reports
// of progress. A report promises that every event up to its revision has been sent, and none after.

import type { Rights } from '../../base/rights.ts'
import { ShardglassError } from '../../client/problem.ts'
import type { Ending } from '../../http/clients/endings.ts'
import { BOUND_BYTES_MAX } from '../../shardkv/keyspaces/calls.ts'
import type { Status } from '../../shardkv/keyspaces/results.ts'
import { ERRORS, type EtcdError } from '../errors.ts'
import { mayRead } from '../permissions.ts'
import type { RecentStatuses } from '../recent-statuses.ts'
import type { Scope } from '../scope.ts'
import type { WatcherRoom } from '../shares/admission.ts'
import type { Claim } from '../shares/claim.ts'
import { LEADERLESS_MS, type Outlet, Sequence, type StreamHandler } from '../stream.ts'
import { endingOf } from '../usage.ts'
import type { Sent } from '../wire/descriptor.ts'
import type { WatchCreate, WatchRequest, WatchResponse } from '../wire/messages.ts'
import type { Feed } from './feed.ts'
import { type Owner, type Unreadable, Watcher } from './watcher.ts'

export type WatchStreamOptions = {
  readonly client: Scope['client']
  readonly feed: Feed
  readonly statuses: RecentStatuses
  readonly outlet: Outlet<Sent<WatchResponse>>
  /** The client wants the stream ended if the group cannot be reached. */
  readonly needsLeader: boolean
  readonly room: Pick<WatcherRoom, 'take' | 'give'>
  /** Counts the requests that await their responses. */
  readonly claim?: Claim | undefined
  /** The rights of the client's token, if it is restricted. */
  readonly rights?: Rights | null
  readonly toError: (error: unknown) => EtcdError
  /** Counts a watcher that was refused, or has ended without being asked to. */
  readonly onFailure: (cause: Ending) => void
}

/** How often a quiet watcher that asked for it is told the revision. */
export const PROGRESS_MS = 5_000
/** The id of a response that is about no watcher, or about all. */
const NO_WATCHER = -1n
/** etcd sends the whole text of its gRPC error. */
const DENIED = `rpc error: code = PermissionDenied desc = ${ERRORS.denied.message}`
const RETRY_MS = 100

export class WatchStream implements StreamHandler<WatchRequest>, Owner {
  private readonly options: WatchStreamOptions
  private readonly sequence: Sequence
  /** As in etcd, a watcher that a compaction has ended stays until it is cancelled. */
  private readonly watchers = new Map<bigint, Watcher>()
  private nextId = 0n
  /** The highest revision of any event that was sent. */
  private highestSent = 0
  /** The requests for progress that await their report, and the revision that it must reach. */
  private progress = { requests: 0, revision: 0 }
  private isReporting = false

  constructor(options: WatchStreamOptions) {
    this.options = options
    this.sequence = new Sequence(options.outlet, options.toError, options.claim)
  }

  get isCongested(): boolean {
    return this.options.outlet.isCongested
  }

  drained(): Promise<void> {
    return this.options.outlet.drained()
  }

  send(response: Sent<WatchResponse>): void {
    if (response.events)
      this.highestSent = Math.max(this.highestSent, response.header?.revision ?? 0)
    this.options.outlet.send(response)
  }

  end(watcher: Watcher, { failure, compacted }: Unreadable, wasSlow: boolean): void {
    watcher.state = 'ended'
    const ended = { header: {}, watch_id: watcher.id, canceled: true }
    if (failure === 'compacted') {
      this.options.onFailure(wasSlow ? 'watch-too-slow' : 'watch-expired')
      return this.send({ ...ended, compact_revision: compacted })
    }
    this.options.onFailure(endingOf(ERRORS[failure]))
    // Only a compaction makes clients list again. Otherwise they would ask for the same revision.
    const skip = failure === 'revisionTooLarge' && { compact_revision: compacted }
    this.send({ ...ended, ...skip, cancel_reason: ERRORS[failure].message })
  }

  fail(error: unknown): void {
    this.sequence.fail(error)
  }

  onLeaderless(): void {
    if (this.options.needsLeader) this.fail(ERRORS.noLeader)
  }

  onRequest(request: WatchRequest): void {
    const { create_request: create, cancel_request: cancel, progress_request: progress } = request
    const { sequence } = this
    if (create !== null)
      sequence.add(
        () => this.startOf(create),
        start => this.create({ ...create, key: create.key || '\0' }, start),
        keyBytesOf(create) + 8 * create.filters.length,
      )
    else if (cancel !== null)
      sequence.add(
        async () => cancel.watch_id,
        id => this.cancel(id),
      )
    else if (progress !== null)
      sequence.add(
        () => this.status(),
        status => this.wantProgress(status),
      )
  }

  /** Watches outlast the requests. */
  onRequestsEnd(): void {}

  close(): void {
    this.sequence.isClosed = true
    this.options.feed.listeners.delete(this.onAdvanced)
    for (const watcher of this.watchers.values()) this.drop(watcher)
  }

  watching(nowMs: number): { readonly count: number; readonly behindMs: number } {
    let behindAt = nowMs
    for (const watcher of this.watchers.values())
      if (watcher.state === 'unsynced') behindAt = Math.min(behindAt, watcher.unsyncedAt)
    return { count: this.watchers.size, behindMs: nowMs - behindAt }
  }

  /** A watch that names no revision shares a read only if the feed follows the writes since. */
  private async startOf({ start_revision: revision }: WatchCreate): Promise<Status> {
    const { client, feed, statuses } = this.options
    return ((revision > 0 || feed.isPolling) && statuses.recentOf(client)) || this.status()
  }

  /** It includes all writes that were acknowledged before the call. */
  private async status(): Promise<Status> {
    const { client, needsLeader, statuses } = this.options
    const { environment } = client
    for (;;) {
      const limit = needsLeader && { deadlineAt: environment.nowMs() + LEADERLESS_MS }
      try {
        const { isCancelled } = this.sequence
        return await statuses.confirm({ client, context: { isCancelled, ...limit } })
      } catch (error) {
        if (!(error instanceof ShardglassError) || this.sequence.isClosed) throw error
        if (needsLeader) throw ERRORS.noLeader
      }
      await environment.idle(RETRY_MS)
    }
  }

  /** The newest revision that the front knows of, once a request has found this one. */
  private newestOf(found: number): number {
    const { client, feed, statuses } = this.options
    return Math.max(found, statuses.highestOf(client.id), feed.revision)
  }

  private create(request: WatchCreate, found: Status): void {
    const { compacted } = found
    const revision = this.newestOf(found.revision)
    const header = { revision }
    const refusal = this.refusalOf(request)
    if (refusal !== null)
      return this.refuse(revision, refusal, refusal === DENIED ? 'forbidden' : 'bad-request')
    const noRoom = this.options.room.take(keptBytesOf(request))
    if (noRoom !== null) return this.refuse(revision, noRoom.message, endingOf(noRoom))
    const id = request.watch_id || this.freeId()
    const start = request.start_revision || revision + 1
    const watcher = new Watcher(this, request, { id, next: Math.max(0, start), compacted })
    this.watchers.set(id, watcher)
    this.send({ header, watch_id: id, created: true })
    if (start < compacted) return this.end(watcher, { failure: 'compacted', compacted }, false)
    this.options.feed.add(watcher, revision)
    if (request.progress_notify && !this.isReporting) void this.reportPeriodically()
  }

  private refuse(revision: number, reason: string, cause: Ending): void {
    this.options.onFailure(cause)
    const refused = { created: true, canceled: true, cancel_reason: reason }
    this.send({ header: { revision }, watch_id: NO_WATCHER, ...refused })
  }

  private refusalOf(request: WatchCreate): string | null {
    const { key, range_end: end, watch_id: id } = request
    const { rights } = this.options
    if (rights && !mayRead(rights, request)) return DENIED
    if (end !== '' && end !== '\0' && key >= end) return 'mvcc: watcher range is empty'
    if (id !== 0n && this.watchers.has(id))
      return 'mvcc: duplicate watch ID provided on the WatchStream'
    return null
  }

  private freeId(): bigint {
    while (this.watchers.has(this.nextId)) this.nextId += 1n
    return this.nextId++
  }

  private cancel(id: bigint): void {
    const watcher = this.watchers.get(id)
    if (watcher === undefined) return
    this.drop(watcher)
    this.send({ header: { revision: this.newestOf(0) }, watch_id: id, canceled: true })
    this.onAdvanced()
  }

  private drop(watcher: Watcher): void {
    this.options.feed.remove(watcher)
    this.watchers.delete(watcher.id)
    this.options.room.give(keptBytesOf(watcher.request))
  }

  private wantProgress({ revision }: Status): void {
    this.progress = { requests: this.progress.requests + 1, revision }
    this.options.feed.listeners.add(this.onAdvanced)
    this.onAdvanced()
  }

  /** Reports the progress that was asked for, once all watchers are level with the feed. */
  readonly onAdvanced = (): void => {
    const { requests, revision: wanted } = this.progress
    if (requests === 0) return
    const { feed } = this.options
    const { revision } = feed
    const states = new Set([...this.watchers.values()].map(({ state }) => state))
    // As in etcd, a stream without watchers, or with one that has ended, gets no report.
    const isPossible = states.size > 0 && !states.has('ended')
    const isLevel = !states.has('unsynced') && revision >= Math.max(wanted, this.highestSent)
    if (isPossible && !isLevel) return
    this.progress = { requests: 0, revision: 0 }
    feed.listeners.delete(this.onAdvanced)
    for (let left = isPossible ? requests : 0; left > 0; left--)
      this.send({ header: { revision }, watch_id: NO_WATCHER })
  }

  private async reportPeriodically(): Promise<void> {
    const { client, feed } = this.options
    this.isReporting = true
    while (this.isReporting) {
      await client.environment.idle(PROGRESS_MS)
      const { revision } = feed
      this.isReporting = false
      for (const watcher of this.watchers.values()) {
        if (!watcher.request.progress_notify) continue
        const isLevel = watcher.state === 'synced' && watcher.next <= revision + 1
        if (isLevel && watcher.isQuiet && !this.isCongested)
          this.send({ header: { revision }, watch_id: watcher.id })
        watcher.isQuiet = true
        this.isReporting = true
      }
    }
  }
}

function keyBytesOf({ key, range_end: end }: WatchCreate): number {
  return key.length + end.length
}

/** A watcher keeps only as much of its bounds as can matter. */
function keptBytesOf({ key, range_end: end }: WatchCreate): number {
  return Math.min(key.length, BOUND_BYTES_MAX) + Math.min(end.length, BOUND_BYTES_MAX)
}
