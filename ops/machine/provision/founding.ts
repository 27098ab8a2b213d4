// Chooses the machines of the first shardmasters, before the cluster knows them.

import { assert } from '../../../server/base/assert.ts'
import { criticalZones } from '../../../server/shardmaster/members/survival.ts'

/** A group's machines, by replica id. */
export type FoundedGroup<Machine> = { readonly gid: number; readonly members: readonly Machine[] }

/**
 * Gives each replica to a machine that has none of its group: in the zone with the fewest of that
 * group, and there the machine with the fewest replicas. A machine without a zone is its own zone.
 */
export function dealReplicas<Machine extends { readonly zone: string }>(
  machines: readonly Machine[],
  gids: readonly number[],
  size: number,
): readonly FoundedGroup<Machine>[] {
  assert(size <= machines.length, 'each replica of a group has a machine of its own')
  const loads = new Map<Machine, number>()
  const loadOf = (machine: Machine): number => loads.get(machine) ?? 0
  return gids.map(gid => {
    const members: Machine[] = []
    while (members.length < size) {
      const crowd = ({ zone }: Machine): number => countInZone(members, zone)
      const best = machines
        .filter(one => !members.includes(one))
        .reduce((a, b) => ((crowd(b) - crowd(a) || loadOf(b) - loadOf(a)) < 0 ? b : a))
      members.push(best)
      loads.set(best, loadOf(best) + 1)
    }
    return { gid, members }
  })
}

/** Names the failures that these groups do not survive. */
export function foundingWarnings(
  groups: readonly FoundedGroup<{ readonly zone: string }>[],
): readonly string[] {
  const warnings = groups.flatMap(({ members }) => {
    if (members.length < 3) return ['a group of fewer than 3 replicas tolerates no failure']
    return criticalZones(members.map(({ zone }) => zone)).map(
      zone => `a group loses its majority if zone ${zone} fails: use three zones or more`,
    )
  })
  return [...new Set(warnings)]
}

function countInZone(machines: readonly { readonly zone: string }[], zone: string): number {
  return zone === '' ? 0 : machines.filter(one => one.zone === zone).length
}
