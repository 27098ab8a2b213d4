// Where a machine's API port forwards to, from the addresses in its host's plan.

import { portOf, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { replicaName } from '../agent/directories.ts'
import type { HostPlan } from './protocol.ts'

/** Base URLs by the kind of path, best first. */
export type ApiTargets = Readonly<
  Record<'keys' | 'shardmasters' | 'any' | 'agent', readonly string[]>
> & {
  /** The machine's replicas, each as `kv1 on 4201`. */
  readonly ownPorts: readonly string[]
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
  return {
    keys,
    shardmasters,
    any: [...shardmasters, ...keys],
    agent: [urlAt(machine, 'agent')],
    ownPorts,
  }
}
