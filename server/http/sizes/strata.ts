// A stratum is a key range with what some shards hold of it. Keys are hashed to shards, so these
// shards are a sample of the range, and all shards give its exact size.

import { type KeySpan, rankOfCut } from '../../shardkv/kv/list-cuts.ts'
import type { ListOrder } from '../../shardkv/kv/list-order.ts'
import type { KeyRange } from '../../shardkv/kv/list-sizes.ts'
import { Tally } from './tally.ts'

/** `shards`: shard → bytes, for those whose keys in the range are all in the tally. No others are. */
export type Stratum = KeyRange & { readonly tally: Tally; readonly shards: Map<number, number> }
export type TalliedSpan = KeySpan & { readonly tally: Tally }
/** All that one shard holds of a range, in key order, and the cost of reading that. */
export type Outline = {
  readonly shard: number
  readonly spans: readonly TalliedSpan[]
  readonly cost: number
}

/** Returns a stratum that has the keys of these outlines. */
export function stratumOf(
  { from, to }: KeyRange,
  outlines: readonly Omit<Outline, 'cost'>[] = [],
): Stratum {
  const tally = new Tally()
  const shards = new Map<number, number>()
  for (const { shard, spans } of outlines) {
    const before = tally.bytes
    for (const span of spans) tally.merge(span.tally)
    shards.set(shard, tally.bytes - before)
  }
  return { from, to, tally, shards }
}

/**
 * Divides a range into the spans of one shard, largest first, and the gaps around them. The gaps
 * that most likely hide a folder come first.
 */
export function stratify(
  range: KeyRange & ListOrder,
  { shard, spans }: Outline,
): { readonly filled: readonly Stratum[]; readonly gaps: readonly Stratum[] } {
  const filled = spans.map(span =>
    stratumOf({ from: span.first, to: `${span.last}\0` }, [{ shard, spans: [span] }]),
  )
  const gaps = [undefined, ...spans].map((before, index) => {
    const after = spans[index]
    const gap = { from: before ? `${before.last}\0` : range.from, to: after?.first ?? range.to }
    const rank = before && after ? rankOfCut(before, after, range) : -1
    return { ...stratumOf(gap, [{ shard, spans: [] }]), rank }
  })
  return {
    filled: filled.sort((one, other) => other.tally.bytes - one.tally.bytes),
    gaps: gaps.sort((one, other) => one.rank - other.rank),
  }
}

/** The factor from a stratum's tally to all of `shardCount` shards; 1 if the tally is exact. */
export function scaleOf({ shards }: Stratum, shardCount: number): number {
  return Math.max(1, shardCount / Math.max(1, shards.size))
}

export function extrapolate(strata: readonly Stratum[], shardCount: number): Tally {
  const sum = new Tally()
  for (const stratum of strata) sum.merge(stratum.tally, scaleOf(stratum, shardCount))
  return sum
}

/**
 * The standard error of the extrapolated bytes, as a fraction of them. It is the larger of what the
 * keys' sizes predict and what the shards show, since the hash spreads some names unevenly.
 */
export function relativeError(strata: readonly Stratum[], shardCount: number): number {
  let bytes = 0
  let variance = 0
  const deviations = new Map<number, number>()
  for (const stratum of strata) {
    const scale = scaleOf(stratum, shardCount)
    bytes += scale * stratum.tally.bytes
    variance += scale * (scale - 1) * stratum.tally.squares
    const mean = stratum.tally.bytes / stratum.shards.size
    for (const [shard, found] of stratum.shards) {
      const deviation = Math.sqrt(scale * (scale - 1)) * (found - mean)
      deviations.set(shard, (deviations.get(shard) ?? 0) + deviation)
    }
  }
  const observed = [...deviations.values()].reduce((sum, one) => sum + one * one, 0)
  return Math.sqrt(Math.max(variance, observed)) / Math.max(1, bytes)
}

export function overlaps(one: KeyRange, other: KeyRange): boolean {
  return (one.to === '' || other.from < one.to) && (other.to === '' || one.from < other.to)
}
