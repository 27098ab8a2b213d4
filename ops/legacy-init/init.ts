// `shardglass init`: writes the folders of a new cluster.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { parseFlags } from '../../server/process/flags.ts'
import { portOf, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { type MachineAddress, SERVICES } from '../../server/shardmaster/fleet/registry.ts'
import { INIT_FLAGS } from '../provision/deploy-flags.ts'
import { dealReplicas, foundingWarnings, nextGids } from '../provision/founding.ts'
import { DeploymentFolder, type NewMachines, newClientSecrets } from './folder.ts'
import { changeLines, type Lines, shardctl, startLines } from './instructions.ts'
import { firstStartIn, urlsOf } from './machine-files.ts'
import { type Machine, type ManagedPlan, serviceUrl } from './plan.ts'

export type NewCluster = Pick<ManagedPlan, 'cluster' | 'basePort' | 'shards' | 'days' | 'bind'> & {
  /** Several may share a host, with base ports more than 300 apart. The first runs the services. */
  readonly machines: readonly MachineAddress[]
  readonly groups: number
  /** Per group, and of the shardmasters. */
  readonly replicas: number
  /** A deployment whose CA and client tokens are kept. */
  readonly former?: DeploymentFolder | null
}

export type Founding = {
  readonly plan: ManagedPlan
  readonly newMachines: NewMachines
  readonly warnings: readonly string[]
}

const SHARDS = 64

export function init(argv: Lines): Lines {
  const { out, reuse, ...flags } = parseFlags('shardglass init', INIT_FLAGS, argv)
  const { basePort, replicas } = flags
  const folder = new DeploymentFolder(out)
  const former = reuse === undefined ? null : new DeploymentFolder(reuse)
  const { cluster, shards = SHARDS } = former?.readPlan() ?? {}
  const plan = createDeployment(folder, {
    ...flags,
    former,
    shards: flags.shards ?? shards,
    cluster: flags.cluster ?? cluster ?? `shardglass-${randomBytes(3).toString('hex')}`,
    groups: flags.groups ?? Math.max(2, Math.ceil(flags.machines.length / replicas)),
    machines: flags.machines.map(({ host, zone }) => ({ name: host, host, basePort, zone })),
  })
  const names = plan.machines.map(({ name }) => name)
  return [
    ...startLines(folder, plan, names),
    `Then: ${shardctl(folder)} status`,
    ...(former ? [`To bring the data back: ${shardctl(folder)} restore BACKUP`] : []),
    ...plan.machines
      .slice(0, 1)
      .map(
        first =>
          `API: ${urlAt(first, 'api')}, or port ${portOf(first, 'api')} of any other machine`,
      ),
    `Dashboard: ${serviceUrl(plan, 'dashboard')}, with the token in ${join(folder.admin, 'admin.token')}`,
    `Backups: install ${join(folder.admin, 'backup')} on a machine outside the cluster.`,
    `Alerts: add your receivers to ${join(folder.admin, 'prometheus/alertmanager.yml')}.`,
    `Keep ${folder.admin} safe and off the machines: it has the CA's key.`,
    ...changeLines(folder),
  ]
}

/** Writes the admin folder, and a folder for each machine. */
export function createDeployment(folder: DeploymentFolder, cluster: NewCluster): ManagedPlan {
  const { plan, newMachines, warnings } = planFounding(cluster)
  folder.create(plan, newMachines, cluster.former?.clientSecrets() ?? newClientSecrets())
  for (const warning of warnings) folder.warnings.add(warning)
  return plan
}

/** Places the shardmasters, the groups and the services. Writes nothing. */
export function planFounding(options: NewCluster): Founding {
  const { cluster, basePort, shards, days, bind, groups: lastGid } = options
  const groups = dealReplicas(options.machines, [0, ...nextGids(0, lastGid)], options.replicas)
  const machines = options.machines.map((address, index): Machine => {
    const { name, host, basePort, zone } = address
    const gids = groups.flatMap(({ gid, members }) => (members.includes(address) ? [gid] : []))
    const services = index === 0 ? [...SERVICES] : []
    return { name, host, basePort, zone, isFilled: true, gids, services, since: 0 }
  })
  const urls = urlsOf(groups)
  const firstStarts = new Map(machines.map(one => [one.name, firstStartIn(urls, one)]))
  return {
    plan: { format: 2, cluster, basePort, shards, days, bind, lastGid, revision: 0, machines },
    newMachines: { seeds: urls[0] ?? [], firstStarts },
    warnings: foundingWarnings(groups),
  }
}
