// Tracks groups that still serve shards which the newest configuration assigns to others. The
// source serves a shard until it is copied, which may take minutes, and the destination would
// forward each request at extra cost. So a busy client stays with the source until it is
// redirected. A wrong guess costs only one attempt.

import { ROUTE_RECHECK_MS } from '../../base/limits.ts'
import { placesOf } from '../../shardmaster/config/config.ts'
import type { ConfigView } from '../shardmaster/config-decode.ts'

/** A group that serves a shard, with the base URLs of its replicas by replica id. */
export type Owner = { readonly gid: number; readonly servers: readonly string[] }

export function ownerIn(config: ConfigView, shard: number): Owner {
  const gid = config.shards[shard] ?? 0
  // Under gid 0, `addresses` lists the shardmasters, which own no shard. `groups` has that gid only
  // for a Clerk with endpoints (router.ts).
  return { gid, servers: (gid === 0 ? config.groups[0] : placesOf(config, gid)) ?? [] }
}

export class FormerOwners {
  private readonly byShard = new Map<number, Owner>()
  /** Shard → the group that has rejected a request for it since the last configuration. */
  private readonly refusals = new Map<number, number>()
  /** Gid → when the group last served a request, ms of `performance.now()`. */
  private readonly servedAt = new Map<number, number>()

  onConfig(before: ConfigView, next: ConfigView): void {
    for (const [shard, gid] of next.shards.entries()) {
      const former = this.byShard.get(shard) ?? ownerIn(before, shard)
      const hasLeft = former.gid === 0 || this.refusals.get(shard) === former.gid
      if (former.gid === gid || hasLeft) this.byShard.delete(shard)
      else this.byShard.set(shard, former)
    }
    this.refusals.clear()
  }

  /** Records the shardmasters' report that `source` still holds these shards. */
  onFound(source: Owner, shards: readonly number[], atMs: number): void {
    for (const shard of shards) this.byShard.set(shard, source)
    this.servedAt.set(source.gid, atMs)
  }

  onServed(gid: number, atMs: number): void {
    this.servedAt.set(gid, atMs)
  }

  /**
   * Stops using a former owner after one of its replicas has failed. Requests go to the new owners
   * instead, which can find the group's other replicas.
   */
  onFailed(gid: number): void {
    this.servedAt.delete(gid)
  }

  onRefused(gid: number, shard: number): void {
    this.refusals.set(shard, gid)
    if (this.byShard.get(shard)?.gid === gid) this.byShard.delete(shard)
  }

  /** The shard's former owner; null if requests should go to the owner in the configuration. */
  of(shard: number): Owner | null {
    const former = this.byShard.get(shard)
    if (former === undefined) return null
    const servedAt = this.servedAt.get(former.gid) ?? Number.NEGATIVE_INFINITY
    // One that has served nothing for a while may have handed off all its shards and stopped.
    if (performance.now() - servedAt < ROUTE_RECHECK_MS) return former
    this.byShard.delete(shard)
    return null
  }
}
