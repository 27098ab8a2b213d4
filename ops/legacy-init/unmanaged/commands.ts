// `add`, `replace` and `remove` in a deployment of release 0.3.0 that has not been converted. Its
// machines have no agent, so each folder holds the fixed flags of its processes.

import { Refusal } from '../../../server/process/lifecycle.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { AddOptions, HostInZone, ReplaceOptions } from '../../provision/deploy-flags.ts'
import { dealReplicas, nextGids } from '../../provision/founding.ts'
import { checkGrowth, checkMajorities, refuseKnown } from '../checks.ts'
import { type Members, membersOf, withCluster } from '../cluster.ts'
import type { DeploymentFolder } from '../folder.ts'
import {
  addReplicaLines,
  type Lines,
  removeReplicaLines,
  shardctl,
  startLines,
} from '../instructions.ts'
import { gidsOf, groupUrls, machineOf, type UnmanagedMachine, type UnmanagedPlan } from '../plan.ts'

const NEEDS_AGENTS = 'needs machines with agents: run shardglass convert first'

export async function addUnmanaged(
  folder: DeploymentFolder,
  previous: UnmanagedPlan,
  options: AddOptions,
): Promise<Lines> {
  if (options.spare) throw new Refusal(`--spare ${NEEDS_AGENTS}`)
  const hosts = options.machines.map(hostOf)
  refuseKnown(folder, previous, hosts)
  if (options.groups !== undefined) {
    const plan = withGroups(previous, await askMembers(folder, previous), options)
    folder.update(previous, plan)
    return [...startLines(folder, plan, hosts), 'The new groups join by themselves.']
  }
  const gids = options.extend ?? gidsOf(previous)
  checkGrowth(gids, hosts.length, gid => groupUrls(previous, gid).length)
  const replicas = gids.map(gid => ({ gid, id: null, bootstrap: null }))
  const machines = [...previous.machines, ...hosts.map(host => ({ host, replicas }))]
  const plan = { ...previous, machines }
  folder.update(previous, plan)
  return [...startLines(folder, plan, hosts), ...addReplicaLines(folder, plan, hosts)]
}

/** The successor's replicas take over the old ids, and register their addresses themselves. */
export async function replaceUnmanaged(
  folder: DeploymentFolder,
  previous: UnmanagedPlan,
  { machine: name, with: successor }: ReplaceOptions,
): Promise<Lines> {
  const old = machineOf(previous, name)
  const host = hostOf(successor)
  if (host !== name) refuseKnown(folder, previous, [host])
  checkMajorities(old, gid => groupUrls(previous, gid).length)
  const listed = previous.machines.find(one => one.host === name)?.replicas ?? []
  const members = listed.some(({ id }) => id === null) ? await askMembers(folder, previous) : {}
  const replicas = listed.map(({ gid, id: known }) => {
    const id = known ?? members[gid]?.indexOf(urlAt(old, gid)) ?? -1
    if (id < 0) throw new Refusal(`${name} is not a member of group ${gid}: use remove, then add`)
    return { gid, id, bootstrap: null }
  })
  const machines = previous.machines.map(one => (one.host === name ? { host, replicas } : one))
  const plan = { ...previous, machines }
  folder.update(previous, plan)
  return [
    `Stop the old ${name} for good.`,
    ...startLines(folder, plan, [host]),
    `It is done when this lists ${host} as a voter in each of its groups: ${shardctl(folder)} members`,
  ]
}

export async function removeUnmanaged(
  folder: DeploymentFolder,
  previous: UnmanagedPlan,
  name: string,
): Promise<Lines> {
  const old = machineOf(previous, name)
  const commands = removeReplicaLines(folder, await askMembers(folder, previous), old)
  if (commands.length > 0) {
    throw new Refusal([`${name} still has replicas; remove them first:`, ...commands].join('\n'))
  }
  const machines = previous.machines.filter(({ host }) => host !== name)
  folder.update(previous, { ...previous, machines })
  return [`${name} is no longer part of the deployment. Its folder was not deleted.`]
}

function hostOf({ host, zone }: HostInZone): string {
  if (zone !== '') throw new Refusal(`a zone ${NEEDS_AGENTS}`)
  return host
}

function askMembers(folder: DeploymentFolder, plan: UnmanagedPlan): Promise<Members> {
  return withCluster(folder, plan, 'ask the cluster for its members', membersOf)
}

function withGroups(plan: UnmanagedPlan, members: Members, options: AddOptions): UnmanagedPlan {
  const { groups: count = 0, replicas: size } = options
  const lastGid = Math.max(plan.lastGid, ...Object.keys(members).map(Number))
  const groups = dealReplicas(options.machines, nextGids(lastGid, count), size)
  const shardmasters = [...(members[0] ?? [])]
  const added = options.machines.map((machine): UnmanagedMachine => {
    const replicas = groups.flatMap(({ gid, members: founders }) => {
      const id = founders.indexOf(machine)
      const peers = founders.map(({ host }) => urlAt({ host, basePort: plan.basePort }, gid))
      return id < 0 ? [] : [{ gid, id, bootstrap: { peers, shardmasters } }]
    })
    if (replicas.length === 0)
      throw new Refusal(`${machine.host} would run nothing: raise --groups`)
    return { host: machine.host, replicas }
  })
  return { ...plan, lastGid: lastGid + count, machines: [...plan.machines, ...added] }
}
