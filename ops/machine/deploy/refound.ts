// `shardglass refound`: starts empty shardmasters after all of them have lost their data, so that
// `shardctl recover` can rebuild them from the groups. It is safe to repeat until then.

import { GROUP_SERVERS_MAX } from '../../../server/base/limits.ts'
import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { parseFlags } from '../../../server/process/flags.ts'
import { describe, Refusal } from '../../../server/process/lifecycle.ts'
import { poll } from '../../../server/process/poll.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { MachineAddress } from '../../../server/shardmaster/fleet/registry.ts'
import { withReplica } from '../../../server/shardmaster/members/member-changes.ts'
import { REFOUNDING_PATH, REFOUNDING_STATE, type RefoundingState } from '../agent/refounding.ts'
import { joinPlaces, machineName } from '../agent/served/own-address.ts'
import { REFOUND_FLAGS } from '../provision/deploy-flags.ts'
import {
  type Access,
  callAgent,
  type Lines,
  machineNamed,
  readAccess,
  withClient,
} from './agents.ts'

type Machine = MachineAddress

/** A machine whose agent responds. */
export type Reached = RefoundingState & { readonly machine: Machine }

const START_MS = 120_000
const GROUPS_MS = 45_000

export async function refound(argv: Lines): Promise<Lines> {
  const flags = parseFlags('shardglass refound', REFOUND_FLAGS, argv)
  const machines = joinPlaces({ join: flags.join, basePort: undefined }).map((place, _, all) => {
    return { ...place, name: machineName(place, all), zone: '' }
  })
  const access = readAccess(flags)
  const reached: Reached[] = []
  const silent: string[] = []
  for (const found of await Promise.allSettled(machines.map(one => call(one, access)))) {
    if (found.status === 'fulfilled') reached.push(found.value)
    else silent.push(`  ${describe(found.reason)}`)
  }
  if (reached.length === 0) throw new Refusal(['no agent responds:', ...silent, DIRECT].join('\n'))
  refuseUnlisted(machines, reached)
  const named = flags.machines?.map(name => machineNamed(machines, name))
  const urls = chooseShardmasters(reached, named)
  const founders = reached.map(one => one.machine).filter(one => urls.includes(urlAt(one, 0)))
  const names = founders.map(({ name }) => name).join(', ')
  if (!flags.yes) {
    return [
      `Empty shardmasters start on ${names}. If their addresses are new, all replicas restart.`,
      ...(silent.length === 0 ? [] : [SWITCH_OFF, ...silent]),
      'Nothing has changed. To proceed, run the same command with --yes',
    ]
  }
  for (const one of founders) await call(one, access, { shardmasters: urls, restart: false })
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
    '  shardctl recover',
    'The backup jobs and their deadlines are forgotten until the next backup of each job.',
    ...(isComplete ? [] : [`warning: ${INCOMPLETE}`]),
  ]
}

/** A machine that is not asked cannot object, although it may have a shardmaster's data. */
function refuseUnlisted(machines: readonly Machine[], reached: readonly Reached[]): void {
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
  reached: readonly Reached[],
  named: readonly Machine[] | undefined,
): readonly string[] {
  const objector = reached.find(({ objection }) => objection !== null)
  if (objector) throw new Refusal(`${objector.machine.name} objects: ${objector.objection}`)
  if (!reached.some(({ hasGroupData }) => hasGroupData)) {
    throw new Refusal(
      "no machine that responds has a group's data: start one that has, or empty all volumes, run shardctl create and restore a backup",
    )
  }
  const [newest] = reached
    .filter(({ shardmasters }) => shardmasters.length > 0)
    .toSorted((a, b) => Number(b.isFounder) - Number(a.isFounder) || b.revision - a.revision)
  const former = newest?.shardmasters ?? []
  const usable = reached.flatMap(({ machine, canFound }) => (canFound ? [machine] : []))
  const unusable = named?.find(one => !usable.includes(one))
  if (unusable) throw new Refusal(`${unusable.name} does not respond, or is not admitted`)
  if (named && named.length > GROUP_SERVERS_MAX)
    throw new Refusal(`there are at most ${GROUP_SERVERS_MAX} shardmasters`)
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
      `${count} shardmasters need ${count} running machines: name fewer with --machines`,
    )
  }
  const chosen = usable.filter(one => former.includes(urlAt(one, 0)))
  const crowd = ({ zone }: Machine) => chosen.filter(one => zone !== '' && one.zone === zone).length
  while (chosen.length < count) {
    const others = usable.filter(one => !chosen.includes(one))
    chosen.push(others.reduce((a, b) => (crowd(b) < crowd(a) ? b : a)))
  }
  return chosen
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
