// Tracks a reader's position in the changes of each shard. A shard's versions have no gaps,
// whichever group serves it. The next change is therefore recognised and accepted exactly once,
// whether it comes from the current owner or a former one.

import { LIST_BYTES_MAX } from '../../base/limits.ts'
import { type Change, weightOf } from '../../shardkv/watch/recent.ts'
import { UNKNOWN } from './cursor.ts'
import type { ResetReason } from './reset.ts'
import type { ChangesReply, Sources } from './sources.ts'

export type Progress = {
  /** The changes that were next in their shards. */
  readonly changes: readonly Change[]
  /** The shards whose changes were missed. Their position has jumped to the owner's version. */
  readonly lost: readonly { readonly shard: number; readonly reason: ResetReason }[]
}

/**
 * A gap counts as lost changes only after this long: a new leader may still be applying its log.
 */
const GAP_MS = 1_000

export class Positions {
  /** shard → version. An UNKNOWN shard starts at the version that its owner reports. */
  readonly versions: Map<number, number>
  private readonly sources: Sources
  /**
   * shard → the time (ms) at which a gap appeared: its owner reported a version other than the
   * position, without the changes in between.
   */
  private readonly gaps = new Map<number, number>()
  /** gid → when the last request that got an untruncated reply was sent, ms. */
  private readonly drainedAt = new Map<number, number>()

  constructor(sources: Sources, versions: Iterable<readonly [number, number]>) {
    this.sources = sources
    this.versions = new Map(versions)
  }

  /** Returns the pairs of shard and known version, for the `after` of a request for changes. */
  known(): readonly (readonly [number, number])[] {
    return [...this.versions].filter(([, version]) => version !== UNKNOWN)
  }

  /** Whether some shard's next change is missing at its owner. */
  get hasGaps(): boolean {
    return this.gaps.size > 0
  }

  forget(shard: number): void {
    this.versions.delete(shard)
    this.gaps.delete(shard)
  }

  /** Applies a group's reply to the request that was sent at `sentAt`. */
  advance(gid: number, reply: ChangesReply, sentAt: number): Progress {
    const changes = reply.changes.filter(change => this.accept(change))
    if (!isTruncated(reply)) this.drainedAt.set(gid, sentAt)
    const lost: Progress['lost'][number][] = []
    for (const { shard, version } of reply.served) {
      const position = this.versions.get(shard)
      if (position === undefined) continue
      if (position !== UNKNOWN && position !== version) {
        if (!this.isGapFinal(shard)) continue
        lost.push({ shard, reason: position < version ? 'expired' : 'rolled-back' })
      }
      this.gaps.delete(shard)
      this.versions.set(shard, version)
    }
    return { changes, lost }
  }

  private accept({ shard, version }: Change): boolean {
    if (version - 1 !== this.versions.get(shard)) return false
    this.versions.set(shard, version)
    this.gaps.delete(shard)
    return true
  }

  /**
   * Whether the changes in a shard's gap are lost for good. Any group may have owned the shard and
   * still have them, so every responsive group must have been polled since the gap appeared.
   */
  private isGapFinal(shard: number): boolean {
    const { sources, drainedAt } = this
    const now = performance.now()
    const since = this.gaps.getOrInsert(shard, now)
    if (now - since < GAP_MS) return false
    return sources
      .gids()
      .every(gid => (drainedAt.get(gid) ?? 0) > since || sources.isUnresponsive(gid))
  }
}

/** Whether the reply reached its size limit, so that the group may have further changes. */
function isTruncated({ changes }: ChangesReply): boolean {
  let bytes = 0
  for (const change of changes) bytes += weightOf(change)
  return bytes > LIST_BYTES_MAX
}
