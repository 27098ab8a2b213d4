// The conditions under which the balancer transfers shards between a pair of groups.

import type { ShardSize } from '../changes/sizes.ts'
import { footprintOf, type Room } from './disks.ts'
import { type Constraint, type Exchange, narrows, type Pair, type Scale } from './transfer.ts'

/** A transfer must help in this many periods for each in which it does not. */
const HELPS_PER_HARM = 4
/** A period does not matter if an exchange has less than this fraction of its busy weight in it. */
const NEGLIGIBLE_SHARE = 0.05

/** No group becomes uneven on this scale, or more uneven than it is. */
export function keepsEven(scale: Scale, { from, to }: Pair): Constraint {
  let moved = 0
  const tolerates = (gid: number, change: number): boolean => {
    const excess = scale.excessOf(gid)
    // Staying clear of the limit keeps a small drift from causing the next step.
    return Math.abs(excess + change) <= Math.max(0.8 * scale.slack, Math.abs(excess))
  }
  return {
    allows(exchange) {
      const weight = moved + scale.netOf(exchange)
      return tolerates(from, -weight) && tolerates(to, weight)
    },
    add(exchange) {
      moved += scale.netOf(exchange)
    },
  }
}

/** The transfer closes about the same part of the gap on the `other` scale as on its own. */
export function evensAlike(own: Scale, other: Scale, pair: Pair): Constraint {
  const ratio = other.gapOf(pair) / own.gapOf(pair)
  const driftOf = (exchange: Exchange): number =>
    other.netOf(exchange) - ratio * own.netOf(exchange)
  let drift = 0
  return {
    allows: exchange => Math.abs(drift + driftOf(exchange)) <= other.slack / 2,
    add(exchange) {
      drift += driftOf(exchange)
    },
  }
}

/**
 * Each exchange would have helped in at least `helpsMin` of the periods, and in nearly all in which
 * it matters. No recurring pattern can meet that for both an exchange and its reverse.
 */
export function helpsThroughout(
  periods: readonly Scale[],
  helpsMin: number,
  pair: Pair,
): Constraint {
  const gaps = periods.map(scale => ({ scale, gap: scale.gapOf(pair) }))
  return {
    allows(exchange) {
      const weights = periods.map(scale => scale.netOf(exchange)).sort((one, other) => other - one)
      const negligible = NEGLIGIBLE_SHARE * (weights[helpsMin - 1] ?? 0)
      let [helps, harms] = [0, 0]
      for (const { scale, gap } of gaps) {
        const weight = scale.netOf(exchange)
        if (Math.abs(weight) < negligible) continue
        if (narrows(gap, weight)) helps += 1
        else if (weight !== 0) harms += 1
      }
      return helps >= Math.max(helpsMin, HELPS_PER_HARM * harms)
    },
    add(exchange) {
      for (const period of gaps) period.gap -= 2 * period.scale.netOf(exchange)
    },
  }
}

/** All disks of both groups have room for what arrives. */
export function fitsDisks(room: Room, sizes: readonly ShardSize[], { from, to }: Pair): Constraint {
  const bytesOf = (shard: number | null): number => {
    const size = shard === null ? undefined : sizes[shard]
    return size === undefined ? 0 : footprintOf(size)
  }
  let [outBytes, backBytes] = [0, 0]
  const growths = ({ out, back }: Exchange): readonly (readonly [number, number])[] => [
    [to, outBytes + bytesOf(out)],
    [from, backBytes + bytesOf(back)],
  ]
  return {
    allows: exchange => room.shortage(growths(exchange)) === null,
    add({ out, back }) {
      outBytes += bytesOf(out)
      backBytes += bytesOf(back)
    },
  }
}
