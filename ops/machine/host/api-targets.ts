// Where a machine's API port forwards to, from the addresses in its host's plan.

import { GROUP_PORTS, portOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { replicaName } from '../agent/directories.ts'
import type { HostPlan } from '../agent/host-protocol.ts'

/** Base URLs by the kind of path, best first. */
export type ApiTargets = Readonly<
  Record<'keys' | 'shardmasters' | 'any' | 'agent', readonly string[]>
> & {
  /** The machine's replicas, each as `kv1 on 4201`. */
  readonly ownPorts: readonly string[]
  /** All replicas, their agents and the machine's own agent. */
  readonly planned: readonly string[]
}

/** The machine's own come first. Its id rotates the others, so that machines choose differently. */
export function apiTargetsOf({ machine, id, groups, shardmasters: known }: HostPlan): ApiTargets {
  const prefix = urlAt(machine, 'agent').replace(/\d+$/, '')
  const portIn = (url: string): number =>
    url.startsWith(prefix) ? Number(url.slice(prefix.length)) : 0
  const isOwn = (url: string): boolean =>
    portIn(url) > machine.basePort && portIn(url) < portOf(machine, 'archive')
  const ordered = (urls: readonly string[]): readonly string[] => {
    const others = urls.filter(url => url !== '' && !isOwn(url))
    const first = Number.parseInt(id.slice(0, 8), 16) % Math.max(1, others.length)
    return [...urls.filter(isOwn), ...others.slice(first), ...others.slice(0, first)]
  }
  const { 0: listed = [], ...others } = groups
  const keys = ordered(Object.values(others).flat())
  const shardmasters = [...new Set([...ordered(known), ...ordered(listed)])]
  const ownPorts = Object.entries({ ...groups, 0: known }).flatMap(([gid, urls]) =>
    urls.filter(isOwn).map(url => `${replicaName(Number(gid))} on ${portIn(url)}`),
  )
  // The shardmasters have the newest addresses.
  const any = [...shardmasters, ...keys]
  const agent = [urlAt(machine, 'agent')]
  const planned = [...any, ...agent, ...agentsOf({ ...groups, 0: shardmasters })]
  return { keys, shardmasters, any, agent, ownPorts, planned }
}

/** A replica's port gives its machine's base port, unless the group's id is above 99. */
function agentsOf(groups: HostPlan['groups']): readonly string[] {
  return Object.entries(groups).flatMap(([gid, urls]) => {
    if (Number(gid) > GROUP_PORTS) return []
    const offset = portOf({ basePort: 0 }, Number(gid))
    return urls.map(url => url.replace(/(?<=:)\d+$/, port => String(Number(port) - offset)))
  })
}
