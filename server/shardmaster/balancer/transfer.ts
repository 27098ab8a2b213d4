// Chooses the shards for one step of the balancer: a transfer of weight from one group to a lighter
// one. Each transfer narrows the gap between the two, so with steady weights the steps end.

import { assert } from '../../base/assert.ts'
import { sumByGroup } from '../changes/balance.ts'
import { gidsOf } from '../changes/change.ts'
import type { Config } from '../config/config.ts'

/** A group is even within this fraction of its share. */
const TOLERANCE = 0.15
/** A transfer above this fraction of the gap would do little more than reverse it. */
const GAP_SHARE_MAX = 0.8
/** A transfer below this fraction of a group's share is not worth a configuration. */
const TRANSFER_SHARE_MIN = 0.01
/** These bound the search: groups at each end, shards of a step, and each group's swap candidates. */
const GROUPS_TRIED = 6
const EXCHANGES_MAX = 64
const SWAPPED_MAX = 24

export type Pair = { readonly from: number; readonly to: number }
/** Shard `out` goes to the lighter group. In a swap, shard `back` goes the other way. */
export type Exchange = { readonly out: number; readonly back: number | null }
export type Transfer = Pair & { readonly exchanges: readonly Exchange[] }

/** A condition on one transfer. `add` tells it of each exchange that is chosen. */
export type Constraint = {
  allows(exchange: Exchange): boolean
  add(exchange: Exchange): void
}

export type Search = {
  readonly scale: Scale
  /** The shards that may go from one group to the other. */
  readonly movable: (pair: Pair) => readonly number[]
  readonly constraints: (pair: Pair) => readonly Constraint[]
}

/** One weight of all shards, summed by group. */
export class Scale {
  readonly gids: readonly number[]
  /** A group's even share, and how far from it a group still counts as even. */
  readonly share: number
  readonly slack: number
  private readonly weights: readonly number[]
  private readonly sums: ReadonlyMap<number, number>

  constructor(
    { shards, groups }: Config,
    weights: readonly number[],
    slackMin = 0,
    tolerance = TOLERANCE,
  ) {
    this.weights = weights
    this.gids = gidsOf(groups)
    this.sums = sumByGroup(shards, weights)
    this.share = weights.reduce((sum, weight) => sum + weight, 0) / this.gids.length
    this.slack = Math.max(tolerance * this.share, slackMin)
  }

  /** The largest distance of a group from its share, as a fraction of that; 0 if all are even. */
  get skew(): number {
    const distance = Math.max(...this.gids.map(gid => Math.abs(this.excessOf(gid))))
    return distance > this.slack ? distance / this.share : 0
  }

  ofShard(shard: number): number {
    return this.weights[shard] ?? 0
  }

  ofGroup(gid: number): number {
    return this.sums.get(gid) ?? 0
  }

  excessOf(gid: number): number {
    return this.ofGroup(gid) - this.share
  }

  gapOf({ from, to }: Pair): number {
    return this.ofGroup(from) - this.ofGroup(to)
  }

  sumOf(exchanges: readonly Exchange[]): number {
    return exchanges.reduce((sum, one) => sum + this.netOf(one), 0)
  }

  netOf({ out, back }: Exchange): number {
    return this.ofShard(out) - (back === null ? 0 : this.ofShard(back))
  }
}

export function narrows(gap: number, weight: number): boolean {
  return weight > 0 && weight <= GAP_SHARE_MAX * gap
}

/** A transfer that helps an uneven group; null if there is none. Any prefix of it is valid too. */
export function findTransfer(search: Search, destinations: readonly number[]): Transfer | null {
  const { scale } = search
  const lightestFirst = (gids: readonly number[]): number[] =>
    gids.toSorted((one, other) => scale.ofGroup(one) - scale.ofGroup(other))
  const takers = lightestFirst(destinations).slice(0, GROUPS_TRIED)
  const pairs = lightestFirst(scale.gids)
    .slice(-GROUPS_TRIED)
    .flatMap(from => takers.map(to => ({ from, to })))
    .filter(({ from, to }) => Math.max(scale.excessOf(from), -scale.excessOf(to)) > scale.slack)
    .filter(pair => scale.gapOf(pair) > scale.slack)
    .sort((one, other) => scale.gapOf(other) - scale.gapOf(one))
  for (const maySwap of [false, true]) {
    for (const pair of pairs) {
      const exchanges = choose(candidatesOf(pair, maySwap, search), pair, search)
      const weight = scale.sumOf(exchanges)
      assert(weight < scale.gapOf(pair), 'a transfer narrows the gap between its groups')
      if (weight >= TRANSFER_SHARE_MIN * scale.share) return { ...pair, exchanges }
    }
  }
  return null
}

function candidatesOf(
  pair: Pair,
  maySwap: boolean,
  { scale, movable }: Search,
): readonly Exchange[] {
  const outs = movable(pair)
  const singles = outs.map(out => ({ out, back: null }))
  if (!maySwap) return singles
  const heaviestFirst = (shards: readonly number[]): number[] =>
    shards.toSorted((one, other) => scale.ofShard(other) - scale.ofShard(one))
  const backs = heaviestFirst(movable({ from: pair.to, to: pair.from })).slice(-SWAPPED_MAX)
  const heavy = heaviestFirst(outs).slice(0, SWAPPED_MAX)
  return [...singles, ...heavy.flatMap(out => backs.map(back => ({ out, back })))]
}

/** Greedily takes the exchange that evens the pair most, until one of the two has its share. */
function choose(candidates: readonly Exchange[], pair: Pair, search: Search): readonly Exchange[] {
  const { scale } = search
  let gap = scale.gapOf(pair)
  let left = candidates.filter(one => narrows(gap, scale.netOf(one)))
  if (left.length === 0) return []
  const constraints = search.constraints(pair)
  const chosen: Exchange[] = []
  // Shards so light that a whole step of them would be too little are left alone.
  const weightMin = (TRANSFER_SHARE_MIN * scale.share) / EXCHANGES_MAX
  let wanted = Math.max(gap / 4, Math.min(scale.excessOf(pair.from), -scale.excessOf(pair.to)))
  while (wanted > 0 && chosen.length < EXCHANGES_MAX) {
    let best: Exchange | null = null
    let bestGain = 0
    for (const exchange of left) {
      const weight = scale.netOf(exchange)
      const gain = weight * (gap - weight)
      const overshoots = chosen.length > 0 && weight > 2 * wanted
      if (gain <= bestGain || weight < weightMin || overshoots || !narrows(gap, weight)) continue
      if (!constraints.every(one => one.allows(exchange))) continue
      best = exchange
      bestGain = gain
    }
    if (best === null) break
    const { out, back } = best
    for (const one of constraints) one.add(best)
    chosen.push(best)
    left = left.filter(one => one.out !== out && (back === null || one.back !== back))
    gap -= 2 * scale.netOf(best)
    wanted -= scale.netOf(best)
  }
  return chosen
}
