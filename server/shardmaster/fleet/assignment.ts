// The assignment in an agent's orders: its record, and the addresses that its processes need.

import { placesOf } from '../config.ts'
import { RETIRED_IDS_MAX } from './limits.ts'
import { urlAt } from './ports.ts'
import type { MachineRecord, Service } from './registry.ts'
import type { Assignment } from './report.ts'
import type { Scene } from './step-effects.ts'

/** `shardmasters`: their base URLs from this node's flags, until a configuration lists them. */
export function assignmentOf(
  record: MachineRecord,
  { fleet, latest, formerServers }: Scene,
  shardmasters: readonly string[],
): Assignment {
  const groups: Record<string, readonly string[]> = { 0: placesOf(latest, 0) ?? shardmasters }
  for (const { gid, founders } of record.replicas) {
    const urls = placesOf(latest, gid) ?? founders ?? formerServers(gid)
    if (urls !== null) groups[gid] ??= urls
  }
  const urlOf = (service: Service): string | null => {
    const host = fleet.hostOf(service)
    return host === undefined ? null : urlAt(host, service)
  }
  const services = { archive: urlOf('archive'), dashboard: urlOf('dashboard') }
  return { record, groups, services, retired: fleet.settings.retired.slice(-RETIRED_IDS_MAX) }
}
