// The shardmasters' side of cancelling shard moves. Only a move's source group knows whether it has
// handed the shard over, so a cancellation takes two configurations: `cancel` passes the operator's
// request to the sources, and `cancelled` records the moves that a source has cancelled in its log
// (shardkv/handoff/cancellations.ts).

import type { ObjectOf, ValueOf } from '../../base/schema.ts'
import type { Config } from '../config/config.ts'
import type { cancelFields, cancelledHandoffs } from '../config/schema.ts'

export type CancelChange = { readonly op: 'cancel' } & ObjectOf<typeof cancelFields>
export type CancelledHandoff = ValueOf<typeof cancelledHandoffs>[number]

/**
 * The moves that the source group `gid` has cancelled, so it still holds their shards. Later moves
 * of those shards are void too, because they depended on the cancelled ones.
 */
export type Cancelled = {
  readonly gid: number
  readonly handoffs: readonly CancelledHandoff[]
}

/**
 * A source's report of cancellations that no configuration up to number `base` records. The report
 * is applied only while `base` is the latest configuration, and so at most once.
 */
export type CancelReport = Cancelled & { readonly base: number }

/** The cancellations that a configuration records; null if it has another cause. */
export function cancelledIn({ cause }: Config): Cancelled | null {
  return cause.op === 'cancelled' ? cause : null
}

/**
 * A copy of `before` in which each shard whose move `next` cancels belongs to the move's source.
 */
export function withHolders(before: Config, next: Config): Config {
  const cancelled = cancelledIn(next)
  if (cancelled === null) return before
  const shards = [...before.shards]
  for (const { shard } of cancelled.handoffs) shards[shard] = cancelled.gid
  return { ...before, shards }
}

/**
 * The shards' owners and holders after a cancellation. The source becomes the holder. If an
 * operator requested the cancellation, the source also becomes the owner again, unless it has left
 * or the shard was reassigned since.
 */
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
