// Tells which of the processes that have followed the cluster's tokens were since taken out of the
// cluster. A change of the tokens does not wait for them.

import type { Config } from '../../shardmaster/config/config.ts'
import { urlAt } from '../../shardmaster/fleet/ports.ts'
import type { MachineRecord, Registry } from '../../shardmaster/fleet/registry.ts'

/**
 * `process` is a follower's name: `GID/REPLICA`, `agent MACHINE`, `dashboard URL`, `front URL` or
 * `archive [URL]`. `hasFronts` tells whether the machines should run fronts at present.
 * Silence proves nothing, so one that the cluster has never known, such as a spare group, stays.
 * Null for a name that no machine has, which may be one from before a change of address.
 */
export function hasDeparted(
  process: string,
  members: Config['groups'],
  { machines, lastGid }: Pick<Registry, 'machines' | 'lastGid'>,
  hasFronts: () => boolean,
): boolean | null {
  const live = machines.filter(({ state }) => state !== 'retired')
  const [, group, id] = /^(\d+)\/(\d+)$/.exec(process) ?? []
  if (group !== undefined) {
    const [gid, replica] = [Number(group), Number(id)]
    const isRunBy = ({ replicas }: MachineRecord): boolean =>
      replicas.some(one => one.gid === gid && one.replica === replica && one.order === 'run')
    const isKnown = members[gid] !== undefined || gid <= lastGid
    return isKnown && !members[gid]?.[replica] && !live.some(isRunBy)
  }
  const isAgentOf = ({ name }: MachineRecord): boolean => process === `agent ${name}`
  if (machines.some(isAgentOf)) return !live.some(isAgentOf)
  const isFrontOf = (one: MachineRecord): boolean => process === `front ${urlAt(one, 'front')}`
  if (machines.some(isFrontOf)) return !live.some(isFrontOf) || !hasFronts()
  const service = process.startsWith('archive') ? 'archive' : 'dashboard'
  const hosts = machines.filter(one => process === `${service} ${urlAt(one, service)}`)
  return hosts.length === 0 ? null : !hosts.some(({ services }) => services.includes(service))
}
