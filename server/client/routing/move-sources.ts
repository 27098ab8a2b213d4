// Finds the groups that still serve shards whose new owner does not respond, such as a group that
// joined with wrong addresses. A new client has not seen these sources in any configuration, so it
// queries the shardmasters.

import { REQUEST_TIMEOUT_MS, ROUTE_RECHECK_MS } from '../../base/limits.ts'
import type { PendingHandoff } from '../../shardmaster/config/schema.ts'
import { ShardglassError } from '../problem.ts'
import type { ShardmasterClient } from '../shardmaster/client.ts'
import { UNTRACED } from '../trace/context.ts'
import type { FormerOwners, Owner } from './former-owners.ts'

export class MoveSources {
  private readonly shardmasters: ShardmasterClient | null
  private readonly formerOwners: FormerOwners
  /** Gid → failed attempts since the group last served a request. */
  private readonly failures = new Map<number, number>()
  private handoffs: readonly PendingHandoff[] = []
  private nextAt = 0

  constructor(shardmasters: ShardmasterClient | null, formerOwners: FormerOwners) {
    this.shardmasters = shardmasters
    this.formerOwners = formerOwners
  }

  onServed(gid: number): void {
    if (this.failures.size > 0) this.failures.delete(gid)
  }

  /** Counts a failed attempt, and looks for sources once the group has had one per replica. */
  onFailed({ gid, servers }: Owner): void {
    const count = (this.failures.get(gid) ?? 0) + 1
    this.failures.set(gid, count)
    if (count >= servers.length) void this.find()
  }

  /** Forgets the sources found so far, which the new configuration makes outdated. */
  onConfig(): void {
    this.handoffs = []
  }

  /** Base URLs of the sources that were found; with a shard, only of its source. */
  nodes(shard?: number): readonly string[] {
    return this.handoffs
      .filter(({ shards }) => shard === undefined || shards.includes(shard))
      .flatMap(({ servers }) => servers.filter(url => url !== ''))
  }

  /**
   * Asks the shardmasters for the unfinished moves, and routes the shards of failing groups to
   * their sources.
   */
  async find(): Promise<void> {
    if (this.shardmasters === null || performance.now() < this.nextAt) return
    this.nextAt = Number.POSITIVE_INFINITY
    try {
      this.handoffs = await this.shardmasters.handoffs({
        timeoutMs: REQUEST_TIMEOUT_MS,
        ...UNTRACED,
      })
      for (const { from: gid, to, shards, servers } of this.handoffs) {
        if (!this.failures.has(to) || servers.length === 0) continue
        this.formerOwners.onFound({ gid, servers }, shards, performance.now())
      }
    } catch (error) {
      // Ignore a failed lookup.
      if (!(error instanceof ShardglassError)) throw error
    } finally {
      // When a group is simply down, all its clients look in vain.
      this.nextAt = performance.now() + ROUTE_RECHECK_MS
    }
  }
}
