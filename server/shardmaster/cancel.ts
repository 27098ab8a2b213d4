// Cancelling moves, on the shardmasters. Only a source knows whether it has handed a shard over, so
// it takes two configurations: `cancel` passes the operator's request to the sources, and
// `cancelled` records what a source has ruled out in its log (shardkv/handoff/cancellations.ts).

import type { Config } from './config.ts'

export type CancelChange = {
  readonly op: 'cancel'
  /** Only moves to this group; 0: to any. */
  readonly gid: number
  /** Only moves of these shards; empty: of all. */
  readonly shards: readonly number[]
  /** Also frozen shards, which the destination may have installed. It must never run again. */
  readonly force: boolean
}

/** The move of a shard to group `to` that began in configuration `config`. */
export type CancelledHandoff = {
  readonly shard: number
  readonly config: number
  readonly to: number
  /** By an operator. Otherwise a later configuration made the move pointless. */
  readonly isRequested: boolean
}

/** Group `gid` still holds these shards. That voids their later moves too, which waited for them. */
export type Cancelled = {
  readonly gid: number
  readonly handoffs: readonly CancelledHandoff[]
}

/** No configuration up to `base` records them. It counts only on top of `base`, and so only once. */
export type CancelReport = Cancelled & { readonly base: number }

/** What the configuration records; null for most. */
export function cancelledIn({ cause }: Config): Cancelled | null {
  return cause.op === 'cancelled' ? cause : null
}

/** `before` with each shard at the group from which `next` takes it. */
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

/** A test for the moves that the request names. */
export function selectionOf(change: CancelChange): (shard: number, to: number) => boolean {
  const shards = new Set(change.shards)
  return (shard, to) =>
    (change.gid === 0 || change.gid === to) && (shards.size === 0 || shards.has(shard))
}
