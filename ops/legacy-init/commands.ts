// `shardglass add`, `replace`, `remove` and `refresh`. Each updates the admin folder from the
// cluster, and returns the lines that tell the operator what to do next. A new machine joins by
// being started. Only one that has the name of a retired machine needs a change of the cluster.

import type { ShardmasterClient } from '../../server/client/clerk.ts'
import { parseFlags } from '../../server/process/flags.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { poll } from '../../server/process/poll.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import {
  type FleetView,
  MACHINE_SILENT_MS,
  type MachineView,
} from '../../server/shardmaster/fleet/view.ts'
import type { Source } from '../deploy/refound.ts'
import {
  ADD_FLAGS,
  type AddOptions,
  type HostInZone,
  REFRESH_FLAGS,
  REMOVE_FLAGS,
  REPLACE_FLAGS,
  type ReplaceOptions,
} from '../provision/deploy-flags.ts'
import { dealReplicas, foundingWarnings, nextGids } from '../provision/founding.ts'
import { quoted } from '../provision/machine-env.ts'
import { adminAccess } from './agents.ts'
import { checkGrowth, checkMajorities, type GroupSize, refuseKnown } from './checks.ts'
import {
  askCluster,
  askClusterIfUp,
  type ClusterState,
  type LastKnownState,
  stateOf,
  withCluster,
} from './cluster.ts'
import { DeploymentFolder } from './folder.ts'
import {
  addReplicaLines,
  changeLines,
  type Lines,
  removeReplicaLines,
  shardctl,
  startLines,
} from './instructions.ts'
import { firstStartIn, urlsOf } from './machine-files.ts'
import { gidsOf, groupUrls, type Machine, type ManagedPlan, machineOf } from './plan.ts'
import { addUnmanaged, removeUnmanaged, replaceUnmanaged } from './unmanaged/commands.ts'

type KnownState = ClusterState | LastKnownState

/** `remove` waits this long for the controller, which needs a few steps for an empty machine. */
const RETIREMENT_WAIT_MS = 20_000
const POLL_MS = 250

export async function add(argv: Lines): Promise<Lines> {
  const options = parseFlags('shardglass add', ADD_FLAGS, argv)
  const { groups, extend, spare } = options
  if ([groups !== undefined, extend !== undefined, spare].filter(Boolean).length > 1) {
    throw new Refusal('give only one of --groups, --extend and --spare')
  }
  const folder = new DeploymentFolder(options.out)
  const plan = folder.readPlan()
  const lines = await (plan.format === 1
    ? addUnmanaged(folder, plan, options)
    : (groups === undefined ? addMachines : addGroups)(folder, plan, options))
  return [...lines, ...changeLines(folder)]
}

export async function replace(argv: Lines): Promise<Lines> {
  const options = parseFlags('shardglass replace', REPLACE_FLAGS, argv)
  const folder = new DeploymentFolder(options.out)
  const plan = folder.readPlan()
  const lines = await (plan.format === 1
    ? replaceUnmanaged(folder, plan, options)
    : replaceMachine(folder, plan, options))
  return [...lines, ...changeLines(folder)]
}

export async function remove(argv: Lines): Promise<Lines> {
  const { machine, out } = parseFlags('shardglass remove', REMOVE_FLAGS, argv)
  const folder = new DeploymentFolder(out)
  const plan = folder.readPlan()
  const lines = await (plan.format === 1
    ? removeUnmanaged(folder, plan, machine)
    : removeMachine(folder, plan, machine))
  return [...lines, ...changeLines(folder)]
}

export async function refresh(argv: Lines): Promise<Lines> {
  const folder = new DeploymentFolder(parseFlags('shardglass refresh', REFRESH_FLAGS, argv).out)
  const previous = folder.readPlan()
  if (previous.format === 1) {
    throw new Refusal('this cluster does not know its machines: run shardglass convert first')
  }
  const { plan } = await askCluster(folder, previous)
  folder.update(previous, plan)
  const names = plan.machines.map(({ name }) => name)
  return [`${folder.admin} lists these machines: ${names.join(', ')}`, ...changeLines(folder)]
}

/** The folder of `refound --out`. */
export function refoundingSource(path: string): Source {
  const folder = new DeploymentFolder(path)
  const previous = folder.readPlan()
  if (previous.format === 1)
    throw new Refusal('this cluster has no agents: start all shardmasters with empty directories')
  const update = (founders: Source['machines']): Lines => {
    const machines = previous.machines.map(one => {
      const gids = one.gids.filter(gid => gid !== 0)
      return { ...one, gids: founders.includes(one) ? [0, ...gids] : gids }
    })
    folder.update(previous, { ...previous, machines })
    return changeLines(folder)
  }
  const { machines } = previous
  return { machines, access: adminAccess(folder), folder: { shardctl: shardctl(folder), update } }
}

/** Adds machines that start empty, and get replicas from the controller or from `members add`. */
async function addMachines(
  folder: DeploymentFolder,
  previous: ManagedPlan,
  { machines, extend, spare: isFilled }: AddOptions,
): Promise<Lines> {
  const state = await askClusterIfUp(folder, previous)
  const names = machines.map(({ host }) => host)
  refuseKnown(folder, state.plan, names)
  const existing = state.members ? Object.keys(state.members).map(Number) : gidsOf(state.plan)
  const gids = isFilled ? [] : [...(extend ?? existing)]
  checkGrowth(gids, names.length, groupSizeIn(state))
  const added = machines.map(one => ({ ...newMachine(state.plan, one), isFilled, gids }))
  const plan = { ...state.plan, machines: [...state.plan.machines, ...added] }
  const firstStarts = new Map(names.map(name => [name, null]))
  folder.update(previous, plan, { newMachines: { seeds: seedsIn(state), firstStarts } })
  await liftBars(folder, state, names)
  const next = isFilled
    ? [`The cluster then moves replicas there by itself: ${shardctl(folder)} machine list`]
    : addReplicaLines(folder, plan, names)
  return [...startLines(folder, plan, names), ...next]
}

async function addGroups(
  folder: DeploymentFolder,
  previous: ManagedPlan,
  { machines, groups: count = 0, replicas: size }: AddOptions,
): Promise<Lines> {
  const names = machines.map(({ host }) => host)
  const state = await askCluster(folder, previous)
  refuseKnown(folder, state.plan, names)
  const empty = machines.map(one => newMachine(state.plan, one))
  const groups = dealReplicas(empty, nextGids(state.plan.lastGid, count), size)
  const added = empty.map(machine => {
    const gids = groups.flatMap(({ gid, members }) => (members.includes(machine) ? [gid] : []))
    return { ...machine, gids }
  })
  const lastGid = state.plan.lastGid + count
  const plan = { ...state.plan, lastGid, machines: [...state.plan.machines, ...added] }
  const urls = { 0: state.members[0] ?? [], ...urlsOf(groups) }
  const firstStarts = new Map(added.map(one => [one.name, firstStartIn(urls, one)]))
  folder.update(previous, plan, { newMachines: { seeds: seedsIn(state), firstStarts } })
  await liftBars(folder, state, names)
  for (const warning of foundingWarnings(groups)) folder.warnings.add(warning)
  return [...startLines(folder, plan, names), 'The new groups join by themselves.']
}

/**
 * Writes a folder whose first start orders the replacement. The old machine stays in the plan until
 * the cluster has retired it, so naming the wrong one changes nothing.
 */
async function replaceMachine(
  folder: DeploymentFolder,
  previous: ManagedPlan,
  { machine: name, with: target }: ReplaceOptions,
): Promise<Lines> {
  const state = await askClusterIfUp(folder, previous)
  if (isRetired(state, name)) throw new Refusal(`${name} is retired already: use add --spare`)
  const old = machineOf(state.plan, name)
  const isInPlace = target.host === name
  if (!isInPlace) refuseKnown(folder, state.plan, [target.host])
  checkMajorities(old, groupSizeIn(state))
  const zone = target.zone || old.zone
  const successor = isInPlace
    ? { ...old, zone }
    : { ...newMachine(state.plan, target), zone, isFilled: old.isFilled, gids: old.gids }
  const machines = isInPlace
    ? state.plan.machines.map(one => (one === old ? successor : one))
    : [...state.plan.machines, successor]
  const plan = { ...state.plan, machines }
  const seeds = seedsIn(state)
  const records = state.fleet && recordsOf(state.fleet, name)
  // The controller cannot replace a machine that has never run an agent.
  const members = records?.length === 0 ? state.members : null
  const firstStart = members
    ? firstStartIn(members, { ...successor, services: old.services })
    : { replicas: [], services: [], replaces: name, shardmasters: [...seeds] }
  const firstStarts = new Map([[successor.name, firstStart]])
  folder.update(previous, plan, { newMachines: { seeds, firstStarts } })
  await liftBars(folder, state, [successor.name])
  if (records?.some(({ last, silentMs }) => last !== null && silentMs < MACHINE_SILENT_MS)) {
    folder.warnings.add(
      `${name} is running: nothing moves until it stops. Is it the right machine?`,
    )
  }
  return [
    `Stop the old ${name} for good.`,
    ...startLines(folder, plan, [successor.name]),
    ...(members && !isInPlace ? manualReplacementLines(folder, members, old, successor) : []),
    `It is done when this lists ${successor.name} as a voter in each of its groups: ${shardctl(folder)} members`,
    ...(isInPlace || members ? [] : afterReplacementLines(folder, name, successor.name)),
  ]
}

function manualReplacementLines(
  folder: DeploymentFolder,
  members: ClusterState['members'],
  old: Machine,
  successor: Machine,
): Lines {
  const commands = firstStartIn(members, old).replicas.map(({ gid, replica }) => {
    const url = quoted(urlAt(successor, gid))
    return `  ${shardctl(folder)} members replace ${gid}/${replica} ${url} --wait`
  })
  return [
    `${old.name} has never run an agent, so then move its replicas yourself:`,
    ...commands,
    `  shardglass remove --machine ${old.name} --out ${quoted(folder.path)}`,
  ]
}

function afterReplacementLines(folder: DeploymentFolder, old: string, successor: string): Lines {
  const out = `--out ${quoted(folder.path)}`
  return [
    `Then update the addresses in ${folder.admin}: shardglass refresh ${out}`,
    `To undo it before ${successor} is admitted, stop it, delete its folder, and run: shardglass remove --machine ${successor} ${out}`,
    `To undo it later, until ${old} is retired: ${shardctl(folder)} machine decommission ${old} --undo`,
  ]
}

function removeMachine(
  folder: DeploymentFolder,
  previous: ManagedPlan,
  name: string,
): Promise<Lines> {
  return withCluster(folder, previous, `remove ${name}`, async client => {
    let state = await stateOf(client, previous)
    if (!isRetired(state, name)) {
      const commands = removeReplicaLines(folder, state.members, machineOf(state.plan, name))
      const isRegistered = recordsOf(state.fleet, name).length > 0
      if (commands.length > 0) {
        const alternative = `or let the cluster move them to other machines:\n  ${shardctl(folder)} machine decommission ${name}`
        const lines = [`${name} still has replicas; remove them first:`, ...commands]
        throw new Refusal([...lines, ...(isRegistered ? [alternative] : [])].join('\n'))
      }
      if (isRegistered) state = await retire(client, state.plan, name)
      else if (state.fleet.machines.some(one => one.name === name))
        await client.changeMachines({ op: 'decommission', name })
      if (!isRegistered && !(await isBarred(client, name)))
        folder.warnings.add(`${name} was never admitted: stop it for good, or it may still join`)
    }
    if (recordsOf(state.fleet, name).length > 0) {
      folder.update(previous, state.plan)
      return [
        `${name} is being decommissioned. Keep it running until it is retired: ${shardctl(folder)} machine list`,
      ]
    }
    const machines = state.plan.machines.filter(one => one.name !== name)
    folder.update(previous, { ...state.plan, machines })
    return [`${name} is no longer part of the deployment. Its folder was not deleted.`]
  })
}

/** Returns the state once the machine is retired, or when the wait is over. */
async function retire(
  client: ShardmasterClient,
  plan: ManagedPlan,
  name: string,
): Promise<ClusterState> {
  await client.changeMachines({ op: 'decommission', name })
  const isRetired = ({ fleet }: ClusterState): boolean => recordsOf(fleet, name).length === 0
  const polling = { intervalMs: POLL_MS, timeoutMs: RETIREMENT_WAIT_MS }
  return poll(() => stateOf(client, plan), isRetired, polling)
}

async function isBarred(client: ShardmasterClient, name: string): Promise<boolean> {
  return (await client.machines(0)).barred?.some(one => one.name === name) === true
}

/** Lets in the new machines that have the name or the host of a retired one. */
async function liftBars(
  folder: DeploymentFolder,
  { plan, fleet }: KnownState,
  hosts: readonly string[],
): Promise<void> {
  for (const { name, host } of fleet?.barred ?? []) {
    if (!hosts.includes(name) && !hosts.includes(host)) continue
    const admit = (client: ShardmasterClient) => client.changeMachines({ op: 'admit', name })
    await withCluster(folder, plan, `admit ${name} again`, admit).catch(error => {
      folder.warnings.add(
        `${describe(error)}; run: ${shardctl(folder)} machine readmit ${name} --empty`,
      )
    })
  }
}

function newMachine({ basePort, revision }: ManagedPlan, { host, zone }: HostInZone): Machine {
  return {
    name: host,
    host,
    basePort,
    zone,
    isFilled: false,
    gids: [],
    services: [],
    since: revision,
  }
}

/** The registry's records of that name, without the retired ones. */
function recordsOf({ machines }: FleetView, name: string): readonly MachineView[] {
  return machines.filter(one => one.name === name && one.state !== 'retired')
}

function isRetired({ plan, fleet }: KnownState, name: string): boolean {
  const isNamed = (one: { readonly name: string }): boolean => one.name === name
  return (fleet?.machines ?? []).some(isNamed) && !plan.machines.some(isNamed)
}

function groupSizeIn({ plan, members }: KnownState): GroupSize {
  return gid => (members ? (members[gid] ?? []) : groupUrls(plan, gid)).filter(Boolean).length
}

function seedsIn({ plan, members }: KnownState): readonly string[] {
  return (members?.[0] ?? groupUrls(plan, 0)).filter(Boolean)
}
