// The commands that create and change a deployment's folder. They change nothing in a running
// cluster: each returns the lines that tell the operator what to do next.

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type ConfigView, ShardmasterClient } from '../../server/client/clerk.ts'
import { readSecret } from '../../server/credentials/secrets.ts'
import { parseFlags } from '../../server/process/flags.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { addNextCa, dropOldCas, readBundle, switchToNextCa } from './authority.ts'
import { ADD_FLAGS, INIT_FLAGS, REMOVE_FLAGS, RENEW_FLAGS, REPLACE_FLAGS } from './deploy-flags.ts'
import { BACKUP_TOKEN_FILE, DeploymentFolder } from './folder.ts'
import { quoted } from './machine-env.ts'
import {
  groupUrls,
  machineOf,
  type Plan,
  serviceUrl,
  urlOf,
  withGroups,
  withReplicas,
} from './plan.ts'
import { processesOf } from './processes.ts'

type Lines = readonly string[]

export function init(argv: Lines): Lines {
  const {
    machines: hosts,
    out,
    groups,
    replicas: size,
    ...settings
  } = parseFlags('shardglass init', INIT_FLAGS, argv)
  const cluster = settings.cluster ?? `shardglass-${randomBytes(3).toString('hex')}`
  const empty: Plan = { format: 1, ...settings, cluster, lastGid: 0, machines: [] }
  const folder = new DeploymentFolder(out)
  refuseKnown(folder, empty, hosts)
  const count = groups ?? Math.max(2, Math.ceil(hosts.length / size))
  const plan = withGroups(empty, { hosts, count, size, shardmasters: null })
  folder.create(plan)
  if (size < 3) folder.warnings.add('a group of fewer than 3 replicas tolerates no failure')
  return [
    ...startLines(folder, plan, hosts),
    `Then: ${shardctl(folder)} status`,
    `Dashboard: ${serviceUrl(plan, 'dashboard')}, with the token in ${join(folder.admin, 'admin.token')}`,
    `Backups: install ${join(folder.admin, 'backup')} on a machine outside the cluster.`,
    `Alerts: add your receivers to ${join(folder.admin, 'prometheus/alertmanager.yml')}.`,
    `Keep ${folder.admin} safe and off the machines: it has the CA's key.`,
    ...changeLines(folder),
  ]
}

export async function add(argv: Lines): Promise<Lines> {
  const {
    machines: hosts,
    out,
    groups: count,
    replicas: size,
    extend,
  } = parseFlags('shardglass add', ADD_FLAGS, argv)
  if (count !== undefined && extend !== undefined)
    throw new Refusal('give --groups or --extend, not both')
  const folder = new DeploymentFolder(out)
  const previous = folder.readPlan()
  refuseKnown(folder, previous, hosts)
  if (count !== undefined) {
    const members = await membersOf(folder, previous)
    const lastGid = Math.max(previous.lastGid, ...Object.keys(members).map(Number))
    const plan = withGroups(
      { ...previous, lastGid },
      { hosts, count, size, shardmasters: members[0] ?? [] },
    )
    folder.update(previous, plan)
    return [
      ...startLines(folder, plan, hosts),
      'The new groups join by themselves.',
      ...changeLines(folder),
    ]
  }
  const all = previous.machines.flatMap(({ replicas }) => replicas.map(({ gid }) => gid))
  const gids = extend ?? [...new Set(all)]
  const plan = withReplicas(previous, hosts, gids)
  folder.update(previous, plan)
  const commands = hosts.flatMap(host =>
    gids.map(
      gid => `  ${shardctl(folder)} members add ${gid} ${quoted(urlOf(plan, host, gid))} --wait`,
    ),
  )
  return [
    ...startLines(folder, plan, hosts),
    'Then add the replicas:',
    ...commands,
    ...changeLines(folder),
  ]
}

/** The successor's replicas take the ids of the old ones, and register their address by themselves. */
export async function replace(argv: Lines): Promise<Lines> {
  const { machine, with: host, out } = parseFlags('shardglass replace', REPLACE_FLAGS, argv)
  const folder = new DeploymentFolder(out)
  const previous = folder.readPlan()
  const old = machineOf(previous, machine)
  if (host !== machine) refuseKnown(folder, previous, [host])
  const members = old.replicas.some(({ id }) => id === null)
    ? await membersOf(folder, previous)
    : {}
  const replicas = old.replicas.map(({ gid, id: known }) => {
    if (groupUrls(previous, gid).length < 3) {
      throw new Refusal(
        `group ${gid} has no majority without ${machine}: add the new machine, then remove this one`,
      )
    }
    const id = known ?? members[gid]?.indexOf(urlOf(previous, machine, gid)) ?? -1
    if (id < 0)
      throw new Refusal(`${machine} is not a member of group ${gid}: use remove, then add`)
    return { gid, id, bootstrap: null }
  })
  const machines = previous.machines.map(one => (one === old ? { host, replicas } : one))
  const plan = { ...previous, machines }
  folder.update(previous, plan)
  return [
    `Stop the old ${machine} for good.`,
    ...startLines(folder, plan, [host]),
    `It is done when this lists ${host} as a voter in each of its groups: ${shardctl(folder)} members`,
    ...changeLines(folder),
  ]
}

export async function remove(argv: Lines): Promise<Lines> {
  const { machine, out } = parseFlags('shardglass remove', REMOVE_FLAGS, argv)
  const folder = new DeploymentFolder(out)
  const previous = folder.readPlan()
  const old = machineOf(previous, machine)
  const members = await membersOf(folder, previous)
  const commands = old.replicas.flatMap(({ gid }) => {
    const id = members[gid]?.indexOf(urlOf(previous, machine, gid)) ?? -1
    return id < 0 ? [] : [`  ${shardctl(folder)} members remove ${gid}/${id} --wait`]
  })
  if (commands.length > 0) {
    throw new Refusal([`${machine} still has replicas; remove them first:`, ...commands].join('\n'))
  }
  folder.update(previous, { ...previous, machines: previous.machines.filter(one => one !== old) })
  return [
    `${machine} is no longer part of the deployment. Its folder was not deleted.`,
    ...changeLines(folder),
  ]
}

const AFTER_RENEWAL = {
  none: [],
  add: ['Give admin/ca.crt to all clients. When everybody has it, run renew --ca switch.'],
  switch: ['When every machine has its new certificate, run renew --ca drop.'],
  drop: ['Give admin/ca.crt to all clients, so that they stop trusting the old CA.'],
}

export function renew(argv: Lines): Lines {
  const { out, days, newKeys, ca } = parseFlags('shardglass renew', RENEW_FLAGS, argv)
  const folder = new DeploymentFolder(out)
  const plan = folder.readPlan()
  if (ca === 'add') addNextCa(folder.admin)
  if (ca === 'switch') switchToNextCa(folder.admin)
  if (ca === 'drop')
    dropOldCas(
      folder.admin,
      plan.machines.map(({ host }) => join(out, host, 'tls/node.crt')),
    )
  const renewal = ca === 'add' || ca === 'drop' ? 'nothing' : 'certificates'
  folder.update(plan, { ...plan, days: days ?? plan.days }, newKeys ? 'keys' : renewal)
  return [
    `Copy ${join(out, 'MACHINE/tls')} to each machine. Its processes reload it within 5 s.`,
    ...changeLines(folder),
    ...AFTER_RENEWAL[ca ?? 'none'],
  ]
}

function refuseKnown(folder: DeploymentFolder, { machines }: Plan, hosts: Lines): void {
  if (hosts.includes('admin'))
    throw new Refusal('a machine cannot be called admin: use its full name')
  const known = machines.find(({ host }) => hosts.includes(host))
  if (known !== undefined) throw new Refusal(`${known.host} is a machine of this cluster already`)
  folder.refuseExisting(hosts)
}

/** Replica ids are the running cluster's to assign. */
async function membersOf({ admin }: DeploymentFolder, plan: Plan): Promise<ConfigView['groups']> {
  const token = readSecret(join(admin, 'admin.token'))
  const client = new ShardmasterClient({
    shardmasters: groupUrls(plan, 0),
    token,
    ca: readBundle(admin),
  })
  try {
    const { groups, addresses = {} } = await client.query()
    const all = { 0: (await client.members())[0] ?? [], ...groups }
    return Object.fromEntries(
      Object.entries(all).map(([gid, urls]) => [gid, addresses[gid] ?? urls]),
    )
  } catch (error) {
    const cause = error instanceof Error ? error.message : String(error)
    throw new Refusal(`cannot ask the cluster for its members: ${cause}`)
  } finally {
    await client.close()
  }
}

function startLines({ path }: DeploymentFolder, plan: Plan, hosts: Lines): Lines {
  const rows = hosts.map(host => {
    const names = processesOf(plan, machineOf(plan, host)).map(({ name }) => name)
    return `  ${join(path, host)}  ${names.join(', ')}`
  })
  return [
    'Copy each folder to its machine, and start it there with: shardglass run FOLDER',
    ...rows,
  ]
}

function changeLines(folder: DeploymentFolder): Lines {
  const { path, changed, warnings } = folder
  const lines = [...warnings].map(text => `warning: ${text}`)
  const hosts = changed.flatMap(file => /^(.*)\/Procfile$/.exec(file)?.[1] ?? [])
  if (hosts.length > 0) {
    lines.push(
      `Afterwards copy the new Procfile and units to ${hosts.join(', ')}, and restart one machine at a time.`,
    )
  }
  for (const part of ['admin/prometheus', 'admin/grafana', 'admin/backup']) {
    if (changed.some(file => file.startsWith(part)))
      lines.push(`${join(path, part)} has changed: install it again.`)
  }
  // Earlier releases wrote none, and the machines' tokens files are never changed.
  const token = join(path, BACKUP_TOKEN_FILE)
  if (!existsSync(token)) {
    lines.push(
      'The backup job needs a token. Once the cluster is upgraded, run:',
      `  (umask 077; ${shardctl(folder)} token create backup --role backup > ${quoted(token)})`,
    )
  }
  return lines
}

function shardctl({ admin }: DeploymentFolder): string {
  return `shardctl --context ${quoted(admin)}`
}
