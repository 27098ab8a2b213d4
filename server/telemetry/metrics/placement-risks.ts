// Finds the lasting risks in where a cluster with agents has its replicas. Previews warn of them, but
// a repair or an ignored warning brings them about all the same.

import { type Config, placesOf } from '../../shardmaster/config/config.ts'
import { countActive, GROUP_SIZE, isSmall } from '../../shardmaster/fleet/growth.ts'
import type { FleetView } from '../../shardmaster/fleet/view.ts'
import { criticalZones, spareOf } from '../../shardmaster/members/survival.ts'
import type { PLACEMENT_RISKS } from './families-fleet.ts'
import type { Sample } from './metric-sources.ts'

type Risk = { readonly risk: (typeof PLACEMENT_RISKS)[number]; readonly zone: string }

/** The number of groups with each risk. */
export function placementRisks(config: Config, fleet: FleetView): readonly Sample[] {
  const machines = fleet.machines.filter(({ state }) => state !== 'retired')
  const couldGrow = countActive(machines) >= GROUP_SIZE
  // A machine with a new disk has two records.
  const zones = [...new Map(machines.map(({ name, zone }) => [name, zone])).values()]
  const entries = machines.flatMap(({ id, zone, replicas }) =>
    replicas.filter(({ order }) => order === 'run').map(entry => ({ ...entry, id, zone })),
  )
  const byGid = Map.groupBy(entries, ({ gid }) => gid)
  const risks = [0, ...Object.keys(config.groups).map(Number)].flatMap((gid): Risk[] => {
    const own = byGid.get(gid) ?? []
    const ids =
      placesOf(config, gid)?.flatMap((url, id) => (url === '' ? [] : id)) ??
      own.map(({ replica }) => replica)
    const used = ids.flatMap(id => {
      const seat = config.seats?.[gid]?.[id]
      const entry = own.find(one => one.replica === id && (!seat || one.id === seat))
      return entry?.zone ?? (seat ? '' : [])
    })
    if (used.length < ids.length) return [{ risk: 'no-agent', zone: '' }]
    const isUnexplained = isSmall(ids.length) && fleet.growth?.[gid] === undefined
    if (couldGrow && isUnexplained) return [{ risk: 'not-grown', zone: '' }]
    return criticalZones(used).map(zone => {
      return { risk: canSpread(ids.length, zones) ? 'one-zone' : 'few-zones', zone }
    })
  })
  return [...Map.groupBy(risks, ({ risk, zone }) => `${risk} ${zone}`).values()].map(same => {
    return { labels: { ...same[0] }, value: same.length }
  })
}

/** Whether machines in these zones can hold a group that survives the failure of any zone. */
function canSpread(size: number, zones: readonly string[]): boolean {
  let seats = 0
  for (const [zone, { length }] of Map.groupBy(zones, String))
    seats += zone === '' ? length : Math.min(length, spareOf(size, size))
  return seats >= size
}
