// `shardglass refound`: starts empty shardmasters after all of them have lost their data, so that
// `shardctl recover` can rebuild them from the groups. It is safe to repeat until then.

import { ShardmasterClient } from '../../server/client/clerk.ts'
import { type OptionsOf, parseFlags } from '../../server/process/flags.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { poll } from '../../server/process/poll.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { withReplica } from '../../server/shardmaster/members/member-changes.ts'
import { REFOUNDING_PATH, REFOUNDING_STATE, type RefoundingState } from '../agent/refounding.ts'
import { joinPlaces, machineName } from '../agent/served/own-address.ts'
import { REFOUND_FLAGS } from '../provision/deploy-flags.ts'
import {
  groupUrls,
  type Machine,
  type ManagedPlan,
  machineOf,
  REPLICAS_MAX,
} from '../provision/plan.ts'
import { type Access, adminAccess, callAgent, readAccess } from './agents.ts'
import { withClient } from './cluster.ts'
import { DeploymentFolder } from './folder.ts'
import { changeLines, type Lines, shardctl } from './instructions.ts'

/** A machine whose agent responds. */
export type Reached = RefoundingState & { readonly machine: Machine }

/** The machines, from an admin folder or from --join. */
type Source = {
  readonly folder: DeploymentFolder | null
  readonly previous: ManagedPlan
  readonly access: Access
}
type Flags = OptionsOf<typeof REFOUND_FLAGS>

const START_MS = 120_000
const GROUPS_MS = 45_000

export async function refound(argv: Lines): Promise<Lines> {
  const flags = parseFlags('shardglass refound', REFOUND_FLAGS, argv)
  const { machines, yes } = flags
  const { folder, previous, access } = sourceOf(flags)
  const reached: Reached[] = []
  const silent: string[] = []
  for (const found of await Promise.allSettled(previous.machines.map(one => call(one, access)))) {
    if (found.status === 'fulfilled') reached.push(found.value)
    else silent.push(`  ${describe(found.reason)}`)
  }
  if (reached.length === 0) throw new Refusal(['no agent responds:', ...silent, DIRECT].join('\n'))
  if (folder === null) refuseUnlisted(previous, reached)
  const named = machines?.map(({ host }) => machineOf(previous, host))
  const urls = chooseShardmasters(previous, reached, named)
  const founders = reached.map(one => one.machine).filter(one => urls.includes(urlAt(one, 0)))
  const names = founders.map(({ name }) => name).join(', ')
  if (!yes) {
    return [
      `Empty shardmasters start on ${names}. If their addresses are new, all replicas restart.`,
      ...(silent.length === 0 ? [] : [SWITCH_OFF, ...silent]),
      'Nothing has changed. To proceed, run the same command with --yes',
    ]
  }
  const plan = withShardmasters(previous, founders)
  for (const one of founders) await call(one, access, { shardmasters: urls, restart: false })
  folder?.update(previous, plan)
  // A restarted node looks for the new shardmasters at once, and then only every 30 s.
  const states = () => Promise.all(founders.map(one => call(one, access)))
  if (
    !(await poll(async () => (await states()).every(one => one.isHeard), Boolean, {
      timeoutMs: START_MS,
    }))
  )
    throw new Refusal(`the shardmasters have not started: see the logs of ${names}, then repeat`)
  for (const { machine } of reached)
    await call(machine, access, { shardmasters: urls, restart: true })
  const isComplete = await hearAllGroups(urls.filter(Boolean), access)
  return [
    `Empty shardmasters run on ${names}. Make no other change before you rebuild them:`,
    `  ${folder === null ? 'shardctl' : shardctl(folder)} recover`,
    ...(isComplete ? [] : [`warning: ${INCOMPLETE}`]),
    ...(folder === null ? [] : changeLines(folder)),
  ]
}

function sourceOf({ out, join, tokenFile, tlsCa }: Flags): Source {
  if (join === undefined && out !== undefined) {
    const folder = new DeploymentFolder(out)
    const previous = folder.readPlan()
    if (previous.format === 2) return { folder, previous, access: adminAccess(folder) }
    throw new Refusal('this cluster has no agents: start all shardmasters with empty directories')
  }
  if (join === undefined || tokenFile === undefined || tlsCa === undefined)
    throw new Refusal('--out is required, or else --join, --token-file and --tls-ca')
  const machines = joinPlaces({ join, basePort: undefined }).map((place, _, all) => {
    const name = machineName(place, all)
    return { ...place, name, zone: '', isFilled: true, gids: [], services: [], since: 0 }
  })
  // Only the machines of this plan are read, and it is never written.
  const unused = {
    cluster: '',
    basePort: 0,
    shards: 0,
    days: 0,
    bind: null,
    lastGid: 0,
    revision: 0,
  }
  const previous: ManagedPlan = { format: 2, ...unused, machines }
  return { folder: null, previous, access: readAccess({ tokenFile, tlsCa }) }
}

/** A machine that is not asked cannot object, although it may have a shardmaster's data. */
function refuseUnlisted({ machines }: ManagedPlan, reached: readonly Reached[]): void {
  const listed = ['', ...machines.map(one => urlAt(one, 0))]
  const unlisted = reached.flatMap(one => one.shardmasters).find(url => !listed.includes(url))
  if (unlisted === undefined) return
  throw new Refusal(`--join must name all machines, also that of the shardmaster ${unlisted}`)
}

const DIRECT =
  "Run refound where each machine's own ports can be reached, such as on one of them. One address is not enough: without shardmasters, no API port is sure to know every machine that may still have their data."
const INCOMPLETE = 'not all groups have reported yet: the preview of recover names them'
const SWITCH_OFF =
  "These machines do not respond. If one has a shardmaster's data, start it instead; otherwise switch off for good those that had one:"

/**
 * The new shardmasters' base URLs by replica id, or a Refusal. They take the former ids, since the
 * groups look for no others, and the former machines where those respond.
 */
export function chooseShardmasters(
  plan: ManagedPlan,
  reached: readonly Reached[],
  named: readonly Machine[] | undefined,
): readonly string[] {
  const objector = reached.find(({ objection }) => objection !== null)
  if (objector) throw new Refusal(`${objector.machine.name} objects: ${objector.objection}`)
  if (!reached.some(({ hasGroupData }) => hasGroupData)) {
    throw new Refusal(
      "no machine that responds has a group's data: start one that has, or run shardglass init --reuse and restore a backup (under serve: empty all volumes, run shardctl create and restore)",
    )
  }
  const [newest] = reached
    .filter(({ shardmasters }) => shardmasters.length > 0)
    .toSorted((a, b) => Number(b.isFounder) - Number(a.isFounder) || b.revision - a.revision)
  const former = newest?.shardmasters ?? groupUrls(plan, 0)
  const usable = reached.flatMap(({ machine, canFound }) => (canFound ? [machine] : []))
  const unusable = named?.find(one => !usable.includes(one))
  if (unusable) throw new Refusal(`${unusable.name} does not respond, or is not admitted`)
  if (named && named.length > REPLICAS_MAX)
    throw new Refusal(`there are at most ${REPLICAS_MAX} shardmasters`)
  const zoned = reached
    .filter(one => one.canFound)
    .map(({ machine, zone }) => ({ ...machine, zone: zone ?? machine.zone }))
  const founders = (named ?? chooseMachines(zoned, former)).map(one => urlAt(one, 0))
  let urls: readonly string[] = former.map(url => (founders.includes(url) ? url : ''))
  for (const url of founders.filter(one => !former.includes(one))) {
    const vacated = former.findIndex((old, id) => old !== '' && urls[id] === '')
    urls = withReplica(urls, vacated >= 0 ? vacated : [...urls, ''].indexOf(''), url)
  }
  return urls
}

/** As many as before: the former machines, then those in the zones with the fewest. */
function chooseMachines(usable: readonly Machine[], former: readonly string[]): readonly Machine[] {
  const count = former.filter(Boolean).length
  if (usable.length < count) {
    throw new Refusal(
      `${count} shardmasters need ${count} running machines: start more from shardglass add --spare, or name fewer with --machines, which is the way under serve`,
    )
  }
  const chosen = usable.filter(one => former.includes(urlAt(one, 0)))
  const crowd = ({ zone }: Machine) => chosen.filter(one => zone !== '' && one.zone === zone).length
  while (chosen.length < count) {
    const others = usable.filter(one => !chosen.includes(one))
    chosen.push(
      others.reduce((a, b) => ((crowd(b) - crowd(a) || b.gids.length - a.gids.length) < 0 ? b : a)),
    )
  }
  return chosen
}

function withShardmasters(plan: ManagedPlan, founders: readonly Machine[]): ManagedPlan {
  const machines = plan.machines.map(one => {
    const gids = one.gids.filter(gid => gid !== 0)
    return { ...one, gids: founders.includes(one) ? [0, ...gids] : gids }
  })
  return { ...plan, machines }
}

function hearAllGroups(shardmasters: readonly string[], access: Access): Promise<boolean> {
  const client = new ShardmasterClient({ shardmasters, ...access })
  return withClient(client, 'ask the new shardmasters', () => {
    const hasAll = async (): Promise<boolean> => {
      const found = await client.recovery.planRebuild().catch(() => null)
      return found !== null && found.need !== null && found.absent.length === 0
    }
    return poll(hasAll, Boolean, { timeoutMs: GROUPS_MS })
  })
}

async function call(machine: Machine, access: Access, body?: object): Promise<Reached> {
  try {
    const request = { path: REFOUNDING_PATH, schema: REFOUNDING_STATE, ...(body && { body }) }
    return { ...(await callAgent(machine, access, request)), machine }
  } catch (error) {
    throw new Refusal(`${machine.name}: ${describe(error)}`)
  }
}
