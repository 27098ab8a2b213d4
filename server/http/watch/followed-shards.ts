// The shards that a node's feed follows (cluster-feed.ts), and the groups that serve them. This only
// selects the groups to poll. A wrong guess delays changes and cannot lose one, because positions.ts
// accepts a shard's changes strictly in the order of their versions.

import { UNKNOWN } from './cursor.ts'
import { Positions } from './positions.ts'
import { CHECK_MS, type ChangesReply, type Sources } from './sources.ts'

type Location = {
  /** The group that is expected to serve the shard; null while the shard must be searched for. */
  gid: number | null
  /** When a group last reported serving the shard, or else when following began, ms. */
  servedAt: number
}

export class FollowedShards {
  readonly positions: Positions
  private readonly sources: Sources
  private readonly locations = new Map<number, Location>()

  constructor(sources: Sources) {
    this.sources = sources
    this.positions = new Positions(sources, [])
  }

  has(shard: number): boolean {
    return this.locations.has(shard)
  }

  add(shard: number, gid: number | null): void {
    this.locations.set(shard, { gid, servedAt: performance.now() })
    this.positions.versions.set(shard, UNKNOWN)
  }

  remove(shard: number): void {
    this.locations.delete(shard)
    this.positions.forget(shard)
  }

  /**
   * Records which shards a group serves; none if it did not reply. Returns the shards that were
   * expected there and are missing.
   */
  locate(gid: number, served: ChangesReply['served']): readonly number[] {
    const now = performance.now()
    const present = new Set(served.map(({ shard }) => shard))
    const missing: number[] = []
    for (const [shard, location] of this.locations) {
      if (present.has(shard)) {
        location.gid = gid
        location.servedAt = now
      } else if (location.gid === gid) {
        location.gid = null
        missing.push(shard)
      }
    }
    return missing
  }

  unservedFor(ms: number): readonly number[] {
    const since = performance.now() - ms
    return [...this.locations].flatMap(([shard, { servedAt }]) => (servedAt < since ? [shard] : []))
  }

  /** Whether the first or the next report of some shard is overdue. */
  get isOwnerMissing(): boolean {
    const { positions, sources } = this
    return (
      this.unservedFor(sources.stallMs / 3).length > 0 ||
      this.unservedFor(CHECK_MS / 2).some(shard => positions.versions.get(shard) === UNKNOWN)
    )
  }

  /**
   * The groups that serve the shards, and those to which `owners` moves them. Null if any group may
   * have the next change of some shard.
   */
  groups(owners: readonly number[]): ReadonlySet<number> | null {
    if (this.positions.hasGaps) return null
    const gids = new Set<number>()
    for (const [shard, { gid }] of this.locations) {
      if (gid === null) return null
      gids.add(gid).add(owners[shard] ?? gid)
    }
    return gids
  }
}
