// Finds why a cluster of machines is not as the controller should leave it, judged from inside machines and replicas.

import { wasRecovered } from '../../../server/paxos/forced-recovery.ts'
import { gidsOf } from '../../../server/shardmaster/changes/change.ts'
import { backupOrdersOf } from '../../../server/shardmaster/fleet/agent-plan.ts'
import { SERVICES } from '../../../server/shardmaster/fleet/registry.ts'
import type { Machine } from './machine.ts'
import type { Site } from './site.ts'

/** The machines that run, and that were not decommissioned. */
export function usable({ machines }: Site): readonly Machine[] {
  return machines.filter(({ isOn, volume: { state } }) => {
    const isActive = (state.assignment?.record.state ?? 'active') === 'active'
    return isOn && isActive && state.refusal === null
  })
}

export function presentGids({ config }: Site): readonly number[] {
  return [0, ...gidsOf(config?.groups ?? {})]
}

/** Null: every group is at full strength and well placed, and nothing else is left on any machine. */
export function ailmentOf(site: Site): string | null {
  const { config, groups } = site
  if (config === null || config.shards.includes(0)) return 'no group has joined'
  const machines = usable(site)
  for (const gid of presentGids(site)) {
    const ailment = weaknessOf(site, gid, machines) ?? shardsOf(site, gid)
    if (ailment !== null) return `group ${gid} ${ailment}`
  }
  // After a recovery, only a person deletes a directory that may be from before it.
  const isKept = ({ isSetAside, gid }) =>
    isSetAside &&
    (config.epoch !== undefined || wasRecovered(groups.memberships.get(gid)?.id ?? ''))
  for (const machine of site.machines.filter(({ isOn }) => isOn)) {
    const { directories, state } = machine.volume
    if (state.refusal !== null) continue
    if (state.assignment === null) return `${machine.name} is not admitted`
    if (!machines.includes(machine)) return `${machine.name} is not retired`
    const left = directories.find(
      one => !isKept(one) && !(groups.isPresent(one.gid) && groups.voters(one.gid).includes(one)),
    )
    if (left !== undefined) return `${left.name} is left over`
  }
  for (const service of SERVICES) {
    const hosts = site.machines.filter(({ agent }) => agent?.services.includes(service))
    if (hosts.length !== Math.min(2, machines.length))
      return `the ${service} runs on ${hosts.length} machines`
  }
  return backupAilmentOf(site, machines) ?? imbalanceOf(site, machines)
}

/** Null: a backup that any agent knows of runs exactly once, on a machine where it works. */
function backupAilmentOf(site: Site, machines: readonly Machine[]): string | null {
  const isScheduled = machines.some(({ volume }) => backupOrdersOf(volume.state).plan !== null)
  const hosts = site.machines.filter(({ agent }) => agent?.isBackingUp)
  if (hosts.length !== Number(isScheduled)) return `the backup runs on ${hosts.length} machines`
  const isMisplaced = hosts[0]?.lacksBucket && machines.some(({ lacksBucket }) => !lacksBucket)
  return isMisplaced ? `the backup fails on ${hosts[0].name}` : null
}

/** Null: every group that is needed has its voters, and no replaced replica runs, wherever the shards are. */
export function unrepairedIn(site: Site): string | null {
  const { groups } = site
  for (const gid of groups.needed()) {
    const weakness = weaknessOf(site, gid, usable(site))
    if (weakness !== null) return `group ${gid} ${weakness}`
    const replaced = site.running(gid).find(one => !groups.voters(gid).includes(one))
    if (replaced !== undefined) return `${replaced.name} still runs`
  }
  return null
}

function weaknessOf(site: Site, gid: number, machines: readonly Machine[]): string | null {
  const { groups, config } = site
  const places = groups.places(gid)
  const size = places.filter(Boolean).length
  const voters = groups.voters(gid).filter(({ node }) => node.status()?.isReady)
  if (groups.leader(gid) === undefined) return 'has no leader'
  if (voters.length !== size || groups.memberships.get(gid)?.members.length !== size) {
    return `has the running voters [${voters.map(({ name }) => name)}] for ${size} seats`
  }
  if (new Set(voters.map(({ machine }) => machine)).size < size)
    return 'has two voters on a machine'
  for (const { replica, url, owner, machine, name } of voters) {
    const isSeated = places[replica] === url && config?.seats?.[gid]?.[replica] === owner
    if (!isSeated) return `has the voter ${name}, which its seat does not name`
    if (!machines.includes(machine)) return `has a voter on ${machine.name}, which is to go`
  }
  return null
}

function shardsOf({ groups, config }: Site, gid: number): string | null {
  if (gid === 0 || config === null) return null
  const status = groups.leader(gid)!.stateMachine.status()
  const owned = [...config.shards.keys()].filter(shard => config.shards[shard] === gid)
  const held = status.shards.filter(({ phase }) => phase !== 'kept')
  const served = held.filter(one => one.phase === 'serving' && !one.isLost && !one.isSuspended)
  const isSettled = held.length === owned.length && served.length === owned.length
  if (status.config === config.num && isSettled) return null
  return `is at configuration ${status.config} of ${config.num}, owns [${owned}], and has ${JSON.stringify(held)}`
}

/** A move to a machine that is to be filled, which would spread a group or even out the machines. */
function imbalanceOf(site: Site, machines: readonly Machine[]): string | null {
  const filled = machines.filter(({ folder }) => folder.isFilled)
  const load = ({ volume }: Machine) => volume.directories.filter(({ isUp }) => isUp).length
  for (const gid of presentGids(site)) {
    const voters = site.groups.voters(gid)
    const targets = filled.filter(({ address }) => !site.listening.has(site.urlOf(address, gid)))
    for (const { machine } of voters) {
      const others = voters.filter(voter => voter.machine !== machine)
      const shared = ({ address: { zone } }: Machine) =>
        others.filter(voter => zone !== '' && voter.machine.address.zone === zone).length
      for (const target of targets) {
        const move = `group ${gid} could move from ${machine.name} to ${target.name}`
        if (shared(target) < shared(machine)) return `${move}, in another zone`
        const isLighter = filled.includes(machine) && load(target) + 2 <= load(machine)
        if (gid !== 0 && isLighter && shared(target) === shared(machine))
          return `${move}, which is idler`
      }
    }
  }
  return null
}
