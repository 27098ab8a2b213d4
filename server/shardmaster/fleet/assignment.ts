// The assignment in an agent's orders: its record, and the addresses that its processes need.

import type { Rules } from '../../base/rules.ts'
import { placesOf } from '../config/config.ts'
import { FRONTS_LISTED_MAX, RETIRED_IDS_MAX } from './limits.ts'
import { urlAt } from './ports.ts'
import { preferencesOf } from './preferences.ts'
import type { MachineRecord, Service } from './registry.ts'
import type { Assignment } from './report.ts'
import type { FleetState } from './state.ts'
import { runningOf, type Scene } from './step-effects.ts'

/** `shardmasters`: their base URLs from this node's flags, until a configuration lists them. */
export function assignmentOf(
  record: MachineRecord,
  { fleet, latest, formerServers }: Scene,
  shardmasters: readonly string[],
  rules: Rules,
): Assignment {
  const groups: Record<string, readonly string[]> = { 0: placesOf(latest, 0) ?? shardmasters }
  for (const { gid, founders } of record.replicas) {
    const urls = placesOf(latest, gid) ?? founders ?? formerServers(gid)
    if (urls !== null) groups[gid] ??= urls
  }
  const urlsOf = (service: Service): readonly string[] =>
    fleet.hostsOf(service).map(host => urlAt(host, service))
  const [archives, dashboards] = [urlsOf('archive'), urlsOf('dashboard')]
  const services = {
    archive: archives[0] ?? null,
    dashboard: dashboards[0] ?? null,
    ...(archives.length > 1 && { archives }),
    ...(dashboards.length > 1 && { dashboards }),
  }
  const retired = fleet.settings.retired.slice(-RETIRED_IDS_MAX)
  const awaited = rules.namesLostReplicas ? awaitedBy(record, fleet) : []
  const preferences = preferencesOf(fleet, rules)
  const { backup, backupHost } = fleet.settings
  const runsBackup = backup?.pausedBy === null && backupHost === record.id
  return {
    record,
    groups,
    services,
    retired,
    ...(preferences && { preferences }),
    ...(runsBackup && { runsBackup }),
    ...(awaited.length > 0 && { awaited }),
  }
}

/** Like etcd's members, they include those that are down. A machine with a new disk has two records. */
export function frontsOf(machines: readonly MachineRecord[]): readonly string[] {
  const urls = machines.flatMap(one => (one.state === 'retired' ? [] : urlAt(one, 'front')))
  return [...new Set(urls)].sort().slice(0, FRONTS_LISTED_MAX)
}

/**
 * The groups that a former disk or a predecessor had, and that this machine does not run yet. Copies
 * are assigned one at a time, and may go to another machine. The order `delete` shows that the group
 * is at full strength again (controller-cleanup.ts).
 */
function awaitedBy(record: MachineRecord, fleet: FleetState): readonly number[] {
  const gids = [...fleet.alike(record), ...fleet.succeededBy(record.id)]
    .filter(({ id }) => id !== record.id)
    .flatMap(({ replicas }) => replicas)
    .filter(({ order, founders }) => order !== 'delete' && founders === null)
    .map(({ gid }) => gid)
  return [...new Set(gids)].filter(gid => runningOf(record, gid) === undefined)
}
