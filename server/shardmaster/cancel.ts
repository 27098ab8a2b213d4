// The shardmasters' side of cancelling moves. Only a source knows whether it has handed a shard
// over, so it takes two configurations: `cancel` passes the operator's request to the sources, and
// `cancelled` records the moves that a source has cancelled in its log
// (shardkv/handoff/cancellations.ts).

import type { Config } from './config.ts'

export type CancelChange = {
  readonly op: 'cancel'
  /** Only moves to this group; 0: moves to any group. */
  readonly gid: number
  /** Only moves of these shards; empty: moves of all shards. */
  readonly shards: readonly number[]
  /**
   * Includes frozen shards. The destination may have installed them, so it must never run again.
   */
  readonly force: boolean
}

/** The move of a shard to group `to` that began in configuration `config`. */
export type CancelledHandoff = {
  readonly shard: number
  readonly config: number
  readonly to: number
  /** An operator requested it. Otherwise a later configuration made the move pointless. */
  readonly isRequested: boolean
}

/**
 * Group `gid` still holds these shards. That also voids their later moves, which depended on these.
 */
export type Cancelled = {
  readonly gid: number
  readonly handoffs: readonly CancelledHandoff[]
}

/**
 * Cancellations that no configuration up to `base` records. The report applies only while `base` is
 * the latest, and so at most once.
 */
export type CancelReport = Cancelled & { readonly base: number }

/** The cancellations that a configuration records; null if it has another cause. */
export function cancelledIn({ cause }: Config): Cancelled | null {
  return cause.op === 'cancelled' ? cause : null
}

/** `before`, corrected so that each shard whose move `next` cancels is at its actual holder. */
export function withHolders(before: Config, next: Config): Config {
  const cancelled = cancelledIn(next)
  if (cancelled === null) return before
  const shards = [...before.shards]
  for (const { shard } of cancelled.handoffs) shards[shard] = cancelled.gid
  return { ...before, shards }
}

/** A requested cancellation returns the shard to its source, unless it was reassigned since. */
export function placementAfter(
  latest: Config,
  { gid, handoffs }: Cancelled,
): Pick<Config, 'shards' | 'holders'> {
  const shards = [...latest.shards]
  const holders = [...latest.holders]
  const isMember = Object.hasOwn(latest.groups, String(gid))
  for (const { shard, to, isRequested } of handoffs) {
    holders[shard] = gid
    if (isRequested && isMember && shards[shard] === to) shards[shard] = gid
  }
  return { shards, holders }
}

/** A predicate for the moves that the request selects. */
export function selectionOf(change: CancelChange): (shard: number, to: number) => boolean {
  const shards = new Set(change.shards)
  return (shard, to) =>
    (change.gid === 0 || change.gid === to) && (shards.size === 0 || shards.has(shard))
}
