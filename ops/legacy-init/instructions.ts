// The lines with which the deployment commands tell the operator what to do next.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isManaged } from '../agent/folder.ts'
import type { Lines } from '../deploy/agents.ts'
import { quoted } from '../provision/machine-env.ts'
import type { Members } from './cluster.ts'
import { BACKUP_TOKEN_FILE, type DeploymentFolder } from './folder.ts'
import { type Machine, machineOf, machinesOf, type Plan, replicaOn, urlOn } from './plan.ts'

export type { Lines }

export function shardctl({ admin }: DeploymentFolder): string {
  return `shardctl --context ${quoted(admin)}`
}

export function startLines({ path }: DeploymentFolder, plan: Plan, names: Lines): Lines {
  return [
    'Copy each folder to its machine, and start it there with: shardglass run FOLDER',
    ...names.map(name => `  ${join(path, name)}  ${processNames(machineOf(plan, name))}`),
  ]
}

/** For the machines of the plan that are not among those that were `reached`. */
export function unstartedLines(plan: Plan, reached: readonly Pick<Machine, 'name'>[]): Lines {
  const others = machinesOf(plan).filter(one => !reached.some(({ name }) => name === one.name))
  return others.map(({ name }) => `${name} has not started yet: copy its folder again`)
}

export function processNames({ gids, services }: Machine): string {
  const names = [...gids.map(gid => (gid === 0 ? 'shardmaster' : `kv${gid}`)), ...services]
  return names.join(', ') || 'spare'
}

/** The commands that make the replicas of newly added machines members of their groups. */
export function addReplicaLines(folder: DeploymentFolder, plan: Plan, names: Lines): Lines {
  const commands = names.flatMap(name => {
    const machine = machineOf(plan, name)
    return machine.gids.map(
      gid =>
        `  ${shardctl(folder)} members add ${gid} ${quoted(urlOn(machine, gid) ?? name)} --wait`,
    )
  })
  return ['Then add the replicas:', ...commands]
}

/** The commands that remove a machine's replicas from their groups; none if it has no replica. */
export function removeReplicaLines(
  folder: DeploymentFolder,
  members: Members,
  machine: Machine,
): Lines {
  return Object.entries(members).flatMap(([gid, urls]) => {
    const id = replicaOn(machine, Number(gid), urls)
    return id < 0 ? [] : [`  ${shardctl(folder)} members remove ${gid}/${id} --wait`]
  })
}

/** The folder's warnings, and the installed copies that its changes have outdated. */
export function changeLines(folder: DeploymentFolder): Lines {
  const { path, changed, warnings } = folder
  const lines = [...warnings].map(text => `warning: ${text}`)
  // Only a machine without an agent has flags in its Procfile, which may be outdated.
  const names = changed
    .flatMap(file => /^(.*)\/Procfile$/.exec(file)?.[1] ?? [])
    .filter(name => !isManaged(join(path, name)))
  if (names.length > 0) {
    lines.push(
      `Afterwards copy the new Procfile and units to ${names.join(', ')}, and restart one machine at a time.`,
    )
  }
  const units = changed.flatMap(
    file => /^(.*)\/systemd\/shardglass\.service$/.exec(file)?.[1] ?? [],
  )
  if (units.length > 0) {
    lines.push(
      `Under systemd, copy the new systemd/shardglass.service to /etc/systemd/system on ${units.join(', ')}, and run systemctl daemon-reload there.`,
    )
  }
  for (const part of ['admin/prometheus', 'admin/grafana', 'admin/backup']) {
    if (changed.some(file => file.startsWith(part)))
      lines.push(`${join(path, part)} has changed: install it again.`)
  }
  // Release 0.3.0 wrote no backup token, and the machines' tokens files are never changed.
  const token = join(path, BACKUP_TOKEN_FILE)
  if (!existsSync(token)) {
    lines.push(
      'The backup job needs a token. At cluster version 4, run:',
      `  (umask 077; ${shardctl(folder)} token create backup --role backup > ${quoted(token)})`,
    )
  }
  return lines
}
