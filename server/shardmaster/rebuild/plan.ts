// Computes the preview of a rebuild, which restores the shardmasters' lost history from the groups'
// reports, and the configurations with which the history then continues.

import { gidsOf } from '../changes/change.ts'
import { countShards } from '../changes/rebalance.ts'
import type { Config, ShardMove } from '../config/config.ts'
import { seatsAfter } from '../config/seats.ts'
import { UNKNOWN_INCARNATION } from '../recovery/incarnations.ts'
import type { GroupReport, PlannedGroup, RebuildPlan } from './messages.ts'
import { hasData, type Placement, type Reports } from './placement.ts'

/**
 * How many configuration numbers a rebuild skips at least. The lost shardmasters may have issued
 * numbers that no reporting group has seen.
 */
export const NUMBER_GAP = 1_000

/**
 * The number of the rebuilt configuration: at least NUMBER_GAP above all known numbers, including
 * those that earlier shardmasters have reserved at the groups. A reservation by these shardmasters,
 * whose log has the id `formation`, yields the same number again.
 */
export function nextNumber(newest: Config, reports: Reports, formation: string): number {
  let highest = newest.num
  for (const { reservation, recoveredIn } of reports.values()) {
    const reserved = reservation?.num ?? 0
    const isOwn = reservation?.by === formation
    highest = Math.max(highest, recoveredIn, isOwn ? reserved - NUMBER_GAP : reserved)
  }
  return (Math.ceil(highest / NUMBER_GAP) + 1) * NUMBER_GAP
}

export function previewOf(
  placement: Placement,
  reports: Reports,
): Omit<RebuildPlan, 'need' | 'isComplete' | 'own' | 'next'> {
  const { newest, holders, absent, unlocated } = placement
  const counts = countShards(holders)
  const groups = gidsOf(placement.groups).map(gid => {
    const report = reports.get(gid)
    const config = report?.configs[0]?.num ?? null
    return { gid, state: stateOf(report), config, shards: counts.get(gid) ?? 0 }
  })
  const moving = movesOf(placement).map(({ shard }) => shard)
  const warnings = warningsOf(placement, reports)
  return { newest: newest.num, groups, absent, unlocated, moving, warnings }
}

function stateOf(report: GroupReport | undefined): PlannedGroup['state'] {
  if (report === undefined) return 'silent'
  if (!hasData(report)) return 'empty'
  return report.isLeader ? 'reported' : 'leaderless'
}

function warningsOf({ duplicates }: Placement, reports: Reports): readonly string[] {
  const warnings = [...duplicates].map(
    ([gid, count]) => `group ${gid} has outdated copies of ${count} shards: they will be deleted`,
  )
  if (![...reports.values()].some(hasData)) {
    warnings.push('no group with data has reported: if there is one, start it first')
  }
  return warnings
}

function movesOf({ newest, holders }: Placement): readonly ShardMove[] {
  return newest.shards.flatMap((gid, shard) => (gid === holders[shard] ? [] : [{ shard, gid }]))
}

export type RebuildOptions = {
  readonly num: number
  readonly at: number
  readonly actor: string
  readonly reason: string
  /** Base URLs of the shardmasters by replica id; null if groups should keep using their flags. */
  readonly shardmasters: readonly string[] | null
}

/**
 * A configuration that assigns each shard to its holder and, if moves were unfinished, a second one
 * that restarts them.
 */
export function rebuiltConfigs(placement: Placement, options: RebuildOptions): readonly Config[] {
  const { newest, holders, groups } = placement
  const { num, actor, reason, shardmasters } = options
  const { addresses: { 0: _lost, ...ofGroups } = {}, seats: _seats, ...kept } = newest
  // The shardmasters may now run on other machines. The controller names their seats again.
  const seats = seatsAfter(newest, 0, [])
  const addresses = shardmasters === null ? ofGroups : { ...ofGroups, 0: shardmasters }
  const at = Math.max(newest.at, options.at)
  const common = {
    ...kept,
    ...(Object.keys(addresses).length > 0 && { addresses }),
    ...(Object.keys(seats).length > 0 && { seats }),
    at,
  }
  const cause = { op: 'rebuild', from: newest.num, actor, reason } as const
  const rebuilt = { ...common, num, shards: holders, holders, groups, cause }
  const moves = movesOf(placement)
  if (moves.length === 0) return [rebuilt]
  const why = `restarts the unfinished moves of configuration ${newest.num}`
  const resumed: Config = {
    ...common,
    num: num + 1,
    holders: newest.shards.map((gid, shard) => gid || (holders[shard] ?? 0)),
    cause: { op: 'moves', moves, pin: null, actor, reason: why },
  }
  return [rebuilt, resumed]
}

/** Gid → the incarnation to record for the group. */
export function formationsOf(
  { groups, holders }: Placement,
  reports: Reports,
): Map<number, string> {
  const holding = new Set(holders)
  return new Map(
    gidsOf(groups).map(gid => {
      const report = reports.get(gid)
      if (report !== undefined && hasData(report)) return [gid, report.formation]
      return [gid, holding.has(gid) ? UNKNOWN_INCARNATION : '']
    }),
  )
}
