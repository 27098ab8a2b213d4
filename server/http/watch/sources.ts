// Tracks the groups that watches poll for changes: those in the configuration, and departed groups.
// A departed group has left the configuration but serves its shards until they have moved, which
// may take hours.

import { setTimeout as pause } from 'node:timers/promises'
import { LIST_SHARDS, REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import type { ChangesRequest } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import type { ClusterLayout, ShardkvGateway } from '../routes/kv-replies.ts'

export type FeedOptions = {
  readonly gateway: Pick<ShardkvGateway, 'call'>
  readonly cluster: () => ClusterLayout
  /**
   * How long a group is still polled after its last shard has gone, since it keeps its own changes.
   */
  readonly departedMs?: number
  /** How long a group or a shard may go without a reply before it counts as unavailable. */
  readonly stallMs?: number
}

export type ChangesReply = Extract<ShardkvReply, { type: 'changes' }>

/** A slow group is awaited. One that rejects is left sooner, since its shards may be elsewhere. */
const ROUTING = { deadlineMs: REQUEST_TIMEOUT_MS, retryMs: 2_000, isDirect: false }
const DEPARTED_MS = 30_000
/** The default of `stallMs`. It exceeds an election plus the time to notice a frozen leader. */
const STALL_MS = 3_000
/** The pause before a group is asked again which groups it awaits shards from (see `search`). */
const SEARCH_MS = 500
/** A list request for an empty range of keys. */
const NO_KEYS = { type: 'list', from: '\0', to: '\0', limit: 1, hasValues: false } as const

export class Sources {
  readonly stallMs: number
  private readonly options: FeedOptions
  /** gid → when it was last in the configuration or had a shard, ms. */
  private readonly seenAt = new Map<number, number>()
  /** gid → when the first request since its last reply was sent, ms. */
  private readonly awaitedSince = new Map<number, number>()
  private readonly searching = new Set<number>()

  constructor(options: FeedOptions) {
    this.options = options
    this.stallMs = options.stallMs ?? STALL_MS
  }

  gids(): readonly number[] {
    const { cluster, departedMs = DEPARTED_MS } = this.options
    const now = performance.now()
    for (const gid of cluster().gids) this.seenAt.set(gid, now)
    return [...this.seenAt].filter(([, at]) => now - at < departedMs).map(([gid]) => gid)
  }

  /**
   * Whether the group has not replied for too long. A departed group has probably been stopped for
   * good, so its timeout is shorter.
   */
  isUnresponsive(gid: number): boolean {
    const since = this.awaitedSince.get(gid)
    if (since === undefined) return false
    const isMember = this.options.cluster().gids.includes(gid)
    return performance.now() - since > (isMember ? this.stallMs : this.stallMs / 2)
  }

  /** Requests changes from a group. Resolves to null if the group did not reply. */
  async changes(request: ChangesRequest): Promise<ChangesReply | null> {
    const { gid } = request
    if (!this.awaitedSince.has(gid)) this.awaitedSince.set(gid, performance.now())
    const { reply } = await this.options.gateway.call(request, ROUTING)
    if (reply?.type !== 'changes') return null
    this.awaitedSince.delete(gid)
    if (reply.served.length > 0) this.seenAt.set(gid, performance.now())
    return reply
  }

  /** Looks, in the background, for groups that have left and still have shards. */
  findDeparted(): void {
    for (const gid of this.gids()) if (!this.searching.has(gid)) void this.search(gid)
  }

  /**
   * Adds the groups from which this group awaits shards. The reply to any list request names them,
   * even if it lists no keys.
   */
  private async search(gid: number): Promise<void> {
    const { gateway, cluster } = this.options
    const { shards } = cluster()
    this.searching.add(gid)
    for (let first = 0; first < shards; first += LIST_SHARDS) {
      const end = Math.min(shards, first + LIST_SHARDS)
      const { reply } = await gateway.call({ ...NO_KEYS, gid, first, end }, ROUTING)
      if (reply?.type !== 'listed') {
        this.addSourcesOf(gid)
        break
      }
      for (const source of reply.givers) this.seenAt.set(source, performance.now())
    }
    await sleep(SEARCH_MS)
    this.searching.delete(gid)
  }

  /**
   * Adds the previous owners of an unresponsive group's shards, which it may never have received.
   */
  private addSourcesOf(gid: number): void {
    const { owners = [], sourceOf } = this.options.cluster()
    for (const [shard, owner] of owners.entries()) {
      const source = owner === gid ? (sourceOf?.(shard) ?? null) : null
      if (source !== null) this.seenAt.set(source, performance.now())
    }
  }

  /**
   * Repeats `step` for each group, including those that appear later. No group waits for another.
   */
  async pollEach(step: (gid: number) => Promise<void>, signal: AbortSignal): Promise<void> {
    const polled = new Set<number>()
    const poll = async (gid: number): Promise<void> => {
      polled.add(gid)
      while (!signal.aborted && this.gids().includes(gid)) await step(gid)
      polled.delete(gid)
    }
    while (!signal.aborted) {
      for (const gid of this.gids()) if (!polled.has(gid)) void poll(gid)
      await sleep(CHECK_MS)
    }
  }
}

/** How often watches look for new groups and for shards that no group serves. */
export const CHECK_MS = 200

/** A pause that does not keep the process alive. */
export function sleep(ms: number): Promise<void> {
  return pause(ms, undefined, { ref: false })
}
