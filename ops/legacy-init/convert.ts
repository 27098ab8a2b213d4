// `shardglass convert`: gives the machines of a deployment of release 0.3.0 an agent each. It only
// rewrites their folders; the operator then restarts one machine at a time. Each agent starts the
// replicas that the configuration has on its machine, from their existing directories.

import { join } from 'node:path'
import type { ShardmasterClient } from '../../server/client/clerk.ts'
import { parseFlags } from '../../server/process/flags.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { CONVERT_FLAGS } from '../provision/deploy-flags.ts'
import { quoted } from '../provision/machine-env.ts'
import { type ClusterState, stateOf, withCluster } from './cluster.ts'
import { DeploymentFolder } from './folder.ts'
import { changeLines, type Lines, processNames, shardctl } from './instructions.ts'
import { firstStartIn } from './machine-files.ts'
import { type Machine, type ManagedPlan, machinesOf, type Plan, replicaOn } from './plan.ts'

/** The first cluster version with a registry of machines. */
const CLUSTER_VERSION_MIN = 4

/** May be repeated: it then updates the folders that have not been started, and lists them. */
export async function convert(argv: Lines): Promise<Lines> {
  const folder = new DeploymentFolder(parseFlags('shardglass convert', CONVERT_FLAGS, argv).out)
  const previous = folder.readPlan()
  const state = await withCluster(folder, previous, 'ask the cluster', async client => {
    await checkClusterVersion(folder, client)
    await checkLeavers(client)
    return await stateOf(client, asManaged(previous))
  })
  const pending = pendingMachines(previous, state)
  for (const machine of pending) warnOfDifferences(folder, state, machine)
  const firstStarts = new Map(pending.map(one => [one.name, firstStartIn(state.members, one)]))
  const machines = state.plan.machines.map(one => {
    const gids = firstStarts.get(one.name)?.replicas.map(({ gid }) => gid) ?? one.gids
    return { ...one, gids }
  })
  const seeds = (state.members[0] ?? []).filter(Boolean)
  folder.update(previous, { ...state.plan, machines }, { newMachines: { seeds, firstStarts } })
  const remaining = machines.filter(({ name }) => firstStarts.has(name))
  return [...stepLines(folder, remaining), ...changeLines(folder)]
}

async function checkClusterVersion(
  folder: DeploymentFolder,
  client: ShardmasterClient,
): Promise<void> {
  const { rules } = await client.upgrade()
  if (rules >= CLUSTER_VERSION_MIN) return
  throw new Refusal(
    `the cluster version is ${rules}, and agents need ${CLUSTER_VERSION_MIN}: restart every machine with this release, then run ${shardctl(folder)} upgrade finish`,
  )
}

/** No agent would start a group that has left, so its shards must be gone. */
async function checkLeavers(client: ShardmasterClient): Promise<void> {
  const { groups } = await client.query()
  const handoff = (await client.handoffs()).find(({ from }) => !(from in groups))
  if (handoff === undefined) return
  throw new Refusal(
    `group ${handoff.from} has left but still holds shards: wait until they have moved`,
  )
}

function asManaged(plan: Plan): ManagedPlan {
  if (plan.format === 2) return plan
  // The controller evens out filled machines that differ by two replicas. A conversion moves nothing.
  const loadMax = Math.max(...plan.machines.map(({ replicas }) => replicas.length))
  const machines = machinesOf(plan).map(one => ({
    ...one,
    isFilled: one.gids.length >= loadMax - 1,
  }))
  return { ...plan, format: 2, revision: 0, machines }
}

/** The machines without an agent. Those that were added after the first run keep their folders. */
function pendingMachines(
  previous: Plan,
  { plan, fleet, members }: ClusterState,
): readonly Machine[] {
  return plan.machines.filter(machine => {
    if (fleet.machines.some(one => one.name === machine.name && one.state !== 'retired'))
      return false
    return previous.format === 1 || firstStartIn(members, machine).replicas.length > 0
  })
}

function warnOfDifferences(
  folder: DeploymentFolder,
  { members }: ClusterState,
  machine: Machine,
): void {
  for (const gid of machine.gids.filter(gid => replicaOn(machine, gid, members[gid]) < 0)) {
    folder.warnings.add(
      `${machine.name} is not a member of group ${gid}: its agent will not start that replica`,
    )
  }
  for (const [gid, urls] of Object.entries(members)) {
    if (replicaOn(machine, Number(gid), urls) >= 0 && urls.filter(Boolean).length < 3) {
      folder.warnings.add(
        `group ${gid} has no majority while ${machine.name} restarts: drain refuses, and its requests wait`,
      )
    }
  }
}

function stepLines(folder: DeploymentFolder, machines: readonly Machine[]): Lines {
  if (machines.length === 0) return ['Every machine runs an agent: the conversion is complete.']
  return [
    'Convert these machines, one at a time and in this order:',
    ...machines.map(one => `  ${join(folder.path, one.name)}  ${processNames(one)}`),
    'For each of them:',
    `  1. ${shardctl(folder)} drain HOST`,
    '  2. Stop it. Under systemd, also delete its units shardglass-*.service.',
    '  3. Copy machine.json, first-start.json, Procfile and systemd/ into its folder.',
    '  4. Start it with shardglass run FOLDER, or install and start the new units.',
    `To list the machines that remain: shardglass convert --out ${quoted(folder.path)}`,
  ]
}
