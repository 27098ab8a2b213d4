// `shardglass init`: writes the folders of a new cluster.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { type OptionsOf, parseFlags } from '../../server/process/flags.ts'
import { portOf, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { SERVICES } from '../../server/shardmaster/fleet/registry.ts'
import { INIT_FLAGS } from '../provision/deploy-flags.ts'
import { dealReplicas, foundingWarnings, nextGids } from '../provision/founding.ts'
import { DeploymentFolder, type NewMachines, newClientSecrets } from './folder.ts'
import { changeLines, type Lines, shardctl, startLines } from './instructions.ts'
import { firstStartIn, urlsOf } from './machine-files.ts'
import { type Machine, type ManagedPlan, type Plan, serviceUrl } from './plan.ts'

type Founding = {
  readonly plan: ManagedPlan
  readonly newMachines: NewMachines
  readonly warnings: readonly string[]
}

const SHARDS = 64

export function init(argv: Lines): Lines {
  const flags = parseFlags('shardglass init', INIT_FLAGS, argv)
  const folder = new DeploymentFolder(flags.out)
  const former = flags.reuse === undefined ? null : new DeploymentFolder(flags.reuse)
  const { plan, newMachines, warnings } = planFounding(flags, former?.readPlan())
  folder.create(plan, newMachines, former?.clientSecrets() ?? newClientSecrets())
  for (const warning of warnings) folder.warnings.add(warning)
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

/** Places the shardmasters, the groups and the services. Writes nothing. */
function planFounding(flags: OptionsOf<typeof INIT_FLAGS>, former: Plan | undefined): Founding {
  const { basePort, days, bind, replicas } = flags
  const shards = flags.shards ?? former?.shards ?? SHARDS
  const cluster = flags.cluster ?? former?.cluster ?? `shardglass-${randomBytes(3).toString('hex')}`
  const lastGid = flags.groups ?? Math.max(2, Math.ceil(flags.machines.length / replicas))
  const addresses = flags.machines.map(({ host, zone }) => ({ name: host, host, basePort, zone }))
  const groups = dealReplicas(addresses, [0, ...nextGids(0, lastGid)], replicas)
  const machines = addresses.map((address, index): Machine => {
    const gids = groups.flatMap(({ gid, members }) => (members.includes(address) ? [gid] : []))
    return {
      ...address,
      isFilled: true,
      gids,
      services: index === 0 ? [...SERVICES] : [],
      since: 0,
    }
  })
  const urls = urlsOf(groups)
  const firstStarts = new Map(machines.map(one => [one.name, firstStartIn(urls, one)]))
  return {
    plan: { format: 2, cluster, basePort, shards, days, bind, lastGid, revision: 0, machines },
    newMachines: { seeds: urls[0] ?? [], firstStarts },
    warnings: foundingWarnings(groups),
  }
}
