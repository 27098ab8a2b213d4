// Plans moves that even out the groups' weights, which are their load or their stored bytes.
// Balancing by shard count (rebalance.ts) is not enough when shards differ: a group with a hot key
// would keep as many shards as the others. A shard is "heavy" if it alone overloads a group.

import type { Config, ShardMove } from '../config/config.ts'
import type { Plan, Weight } from '../operation.ts'
import { gidsOf, pinnedOf, type Refusal } from './change.ts'
import { groupsBetween, type PlanInputs, planChange } from './plan.ts'

/** A group is overloaded only above this multiple of its fair share. */
const TOLERANCE = 1.1
/** An overloaded group must also exceed its share by this much: requests a second, or bytes. */
const EXCESS_MIN: Readonly<Record<Weight, number>> = { load: 10, bytes: 1_000_000 }
/** This fraction of the total weight is spread over all shards, so that idle ones count too. */
const IDLE_PART = 0.01
/** The most moves in one plan. A further plan can continue the balancing. */
const MOVES_MAX = 1_000
/** The most groups that an explanation covers. The heaviest are chosen. */
const EXPLAINED_MAX = 8
const UNITS: Readonly<Record<Weight, string>> = { load: 'operations per second', bytes: 'bytes' }

type Group = {
  readonly gid: number
  weight: number
  /** The unpinned shards, heaviest first. */
  readonly shards: number[]
}

/** The result of `evenOut`. */
type Evened = {
  readonly moves: readonly ShardMove[]
  /** After the moves, no group's weight exceeds `limit`. */
  readonly isEven: boolean
  /** The weight above which a group is overloaded. */
  readonly limit: number
}

export function planBalance(latest: Config, by: Weight, inputs: PlanInputs): Plan | Refusal {
  const known = latest.shards.map((_, shard) => inputs.sizes.of(shard)?.[by] ?? 0)
  const all = known.reduce((sum, weight) => sum + weight, 0)
  if (all === 0) {
    const why = by === 'load' ? 'no recent requests were counted' : 'the groups hold no data'
    return { type: 'refused', kind: 'conflict', detail: `there is nothing to balance: ${why}` }
  }
  const idle = (IDLE_PART * all) / known.length
  const weights = known.map(weight => weight + idle)
  const { moves, isEven, limit } = evenOut(latest, weights, EXCESS_MIN[by])
  const plan =
    moves.length === 0
      ? unchanged(latest, by, isEven)
      : planChange(latest, { op: 'moves', moves, pin: null }, inputs)
  if ('type' in plan) return plan
  const [before, after] = [latest.shards, plan.shards].map(owners => sumByGroup(owners, known))
  const rows = gidsOf(latest.groups).map(gid => {
    return { gid, before: before?.get(gid) ?? 0, after: after?.get(gid) ?? 0 }
  })
  const heavy = plan.shards.flatMap((gid, shard) =>
    (known[shard] ?? 0) > limit ? [{ shard, gid }] : [],
  )
  const weighed = { ...plan, weights: rows, heavy }
  return { ...weighed, explanation: explain(weighed, { by, known, all }) }
}

/**
 * A sentence for each group that has a heavy shard or gives shards away, and advice about the heavy
 * shards.
 */
function explain(
  { weights = [], heavy = [], moves }: Plan,
  {
    by,
    known,
    all,
  }: { readonly by: Weight; readonly known: readonly number[]; readonly all: number },
): readonly string[] {
  const percent = (weight: number): string => `${Math.round((100 * weight) / all)} %`
  const fair = `a group's fair share is ${percent(all / weights.length)}`
  const has = (weight: number): string =>
    `has ${weight} of ${all} ${UNITS[by]} (${percent(weight)}; ${fair})`
  const heaviest = [...weights]
    .sort((one, other) => other.before - one.before)
    .slice(0, EXPLAINED_MAX)
  const sentences = heaviest.flatMap(({ gid, before, after }) => {
    const count = moves.filter(({ from }) => from === gid).length
    const shards = count === 1 ? 'shard' : 'shards'
    const own = heavy.find(one => one.gid === gid)
    if (own === undefined) {
      return count === 0
        ? []
        : `group ${gid} ${has(before)}: moving ${count} ${shards} away leaves it ${percent(after)}`
    }
    const cause = `shard ${own.shard} alone ${has(known[own.shard] ?? 0)} and cannot be split`
    return count === 0
      ? cause
      : `${cause}, so group ${gid} gives up ${count} other ${shards} to make room for it`
  })
  const [first] = heavy
  if (first === undefined || by !== 'load') return sentences
  return [
    ...sentences,
    `no move reduces the load on a hot key: find it with shardctl top --shard ${first.shard}`,
  ]
}

/** Gid → the weight of its shards. Both arguments are indexed by shard. */
export function sumByGroup(
  owners: readonly number[],
  weights: readonly number[],
): ReadonlyMap<number, number> {
  const sums = new Map<number, number>()
  for (const [shard, gid] of owners.entries()) {
    sums.set(gid, (sums.get(gid) ?? 0) + (weights[shard] ?? 0))
  }
  return sums
}

/**
 * Chooses the moves greedily: takes a shard from the heaviest overloaded group that has a suitable
 * one, gives it to the lightest group, and repeats until no such move is left.
 */
function evenOut(latest: Config, weights: readonly number[], excessMin: number): Evened {
  const groups = groupsOf(latest, weights)
  const share = weights.reduce((sum, weight) => sum + weight, 0) / groups.length
  const limit = Math.max(TOLERANCE * share, share + excessMin)
  const owners = new Map<number, number>()
  // Finds the heaviest shard whose move lowers the larger of the two groups' weights; −1 if none.
  const indexOfNext = (from: Group, to: Group): number =>
    from.shards.findIndex(shard => (weights[shard] ?? 0) < from.weight - to.weight)
  while (owners.size < MOVES_MAX) {
    const lightest = groups.reduce((one, other) => (other.weight < one.weight ? other : one))
    const heaviest = groups
      .filter(group => group.weight > limit)
      .sort((one, other) => other.weight - one.weight)
      .find(group => indexOfNext(group, lightest) >= 0)
    const [shard] = heaviest?.shards.splice(indexOfNext(heaviest, lightest), 1) ?? []
    if (heaviest === undefined || shard === undefined) break
    const weight = weights[shard] ?? 0
    heaviest.weight -= weight
    lightest.weight += weight
    const behind = lightest.shards.findIndex(other => (weights[other] ?? 0) < weight)
    lightest.shards.splice(behind < 0 ? lightest.shards.length : behind, 0, shard)
    owners.set(shard, lightest.gid)
  }
  const moves = [...owners]
    .filter(([shard, gid]) => latest.shards[shard] !== gid)
    .map(([shard, gid]) => ({ shard, gid }))
    .sort((one, other) => one.shard - other.shard)
  return { moves, limit, isEven: groups.every(({ weight }) => weight <= limit) }
}

function groupsOf(latest: Config, weights: readonly number[]): readonly Group[] {
  const pinned = new Set(pinnedOf(latest))
  const groups = new Map<number, Group>()
  for (const gid of gidsOf(latest.groups)) groups.set(gid, { gid, weight: 0, shards: [] })
  for (const [shard, gid] of latest.shards.entries()) {
    const group = groups.get(gid)
    if (group === undefined) continue
    group.weight += weights[shard] ?? 0
    if (!pinned.has(shard)) group.shards.push(shard)
  }
  for (const { shards } of groups.values()) {
    shards.sort((one, other) => (weights[other] ?? 0) - (weights[one] ?? 0) || one - other)
  }
  return [...groups.values()]
}

function unchanged(latest: Config, by: Weight, isEven: boolean): Plan {
  const why = isEven
    ? `the groups already have about the same ${by}`
    : `the groups differ in ${by}, by shards that are pinned or too heavy for any other group`
  return {
    base: latest.num,
    change: { op: 'moves', moves: [], pin: null },
    shards: latest.shards,
    moves: [],
    groups: groupsBetween(latest, latest),
    movesMin: 0,
    warnings: [`nothing changes: ${why}`],
  }
}
