// Which groups grow to three replicas, from cluster version 7 on. A small group's size alone does
// not tell whether machines were lacking or an operator wanted it, so the registry records that:
//
//   true     it was founded without a size, or `group grow` named it     controller-growth.ts
//   false    `--replicas`, `members remove` or `group grow --undo`       it keeps its size
//   absent   it is from an earlier version, or the registry was lost     it stays, with a finding

import type { Rules } from '../../base/rules.ts'
import { flag, mapping, type ValueOf } from '../../base/schema.ts'
import { type Config, placesOf } from '../config/config.ts'
import type { MachineRecord } from './registry.ts'

/** The fewest replicas that tolerate a failure. */
export const GROUP_SIZE = 3

/** Gid → whether the group grows. */
export const growth = mapping(/^\d{1,10}$/, flag)
export type Growth = ValueOf<typeof growth>

type Recorded = {
  readonly settings: { readonly growth?: Growth; readonly lastGid: number }
  readonly registry: { readonly machines: readonly MachineRecord[] }
}

/** The settings that record these choices; null if they change nothing. Forgets deleted groups. */
export function withGrowth(
  { settings, registry }: Recorded,
  choices: Growth,
  { growsGroups }: Rules,
): { readonly growth: Growth } | null {
  const before = settings.growth ?? {}
  const isNews = Object.keys(choices).some(gid => choices[gid] !== before[gid])
  if (!growsGroups || !isNews) return null
  const known = new Set(registry.machines.flatMap(({ replicas }) => replicas.map(({ gid }) => gid)))
  const kept = Object.entries(before).filter(([gid]) => gid === '0' || known.has(Number(gid)))
  return { growth: { ...Object.fromEntries(kept), ...choices } }
}

/** A group without a size of its own follows the newest one. The first group grows. */
export function inheritedGrowth(recorded: Growth, { groups }: Config): boolean | undefined {
  const newest = Math.max(0, ...Object.keys(groups).map(Number))
  return newest === 0 ? true : recorded[newest]
}

/** The choices that `addGroup` makes. Only `shardctl create` adds a cluster's first group. */
export function choicesOfNewGroup(
  { settings }: Recorded,
  latest: Config,
  group: { readonly gid: number; readonly size: number; readonly isSizeGiven: boolean },
): Growth {
  const recorded = settings.growth ?? {}
  const grows = group.isSizeGiven ? false : inheritedGrowth(recorded, latest)
  return {
    ...(settings.lastGid === 0 && { 0: recorded[0] ?? true }),
    ...(isSmall(group.size) && grows !== undefined && { [group.gid]: grows }),
  }
}

/** A folder from `init` founds small groups only with `--replicas`, which also sizes the shardmasters. */
export function choicesOfFolder({ settings }: Recorded, { replicas }: MachineRecord): Growth {
  const small = replicas.filter(({ founders }) => isSmall(founders?.length ?? 0))
  const gids = small.map(({ gid }) => gid)
  if (gids.length > 0 && settings.lastGid === 0) gids.push(0)
  return Object.fromEntries(gids.map(gid => [gid, false]))
}

/** An operator who shrinks a group has chosen its size, and the controller must not undo that. */
export function choicesOfChange(before: Config, after: Config): Growth {
  if (after.cause.op !== 'address') return {}
  const { gid } = after.cause
  const size = sizeIn(after, gid)
  return isSmall(size) && size < sizeIn(before, gid) ? { [gid]: false } : {}
}

export function isSmall(size: number): boolean {
  return size > 0 && size < GROUP_SIZE
}

/** 0 if the configuration does not list the group. */
export function sizeIn(config: Config, gid: number): number {
  return placesOf(config, gid)?.filter(url => url !== '').length ?? 0
}

/** How many machines are in service, silent or not. One with a new disk has two records. */
export function countActive(machines: readonly MachineRecord[]): number {
  return new Set(machines.flatMap(({ state, name }) => (state === 'active' ? name : []))).size
}
