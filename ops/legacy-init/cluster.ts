// Asks a deployment's cluster for its members and machines, and updates the plan from them.

import { once } from 'node:events'
import { connect } from 'node:net'
import { ShardmasterClient } from '../../server/client/clerk.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import type { FleetView } from '../../server/shardmaster/fleet/view.ts'
import { withClient } from '../deploy/agents.ts'
import { adminAccess } from './agents.ts'
import type { DeploymentFolder } from './folder.ts'
import { firstStartIn } from './machine-files.ts'
import {
  endpointUrls,
  groupUrls,
  type Machine,
  type ManagedPlan,
  type Plan,
  withFleet,
} from './plan.ts'

/** Base URLs by gid and replica id. Gid 0 is the shardmasters, and '' an unused id. */
export type Members = Readonly<Record<string, readonly string[]>>

export type ClusterState = {
  /** The plan, updated from the registry. */
  readonly plan: ManagedPlan
  readonly members: Members
  readonly fleet: FleetView
}

/** Stands in for `ClusterState` while the cluster does not respond. */
export type LastKnownState = {
  readonly plan: ManagedPlan
  readonly members: null
  readonly fleet: null
}

const CONNECT_TIMEOUT_MS = 3_000

/** Runs `work` with a client of the shardmasters. A failure becomes "cannot `purpose`: cause". */
export async function withCluster<Result>(
  folder: DeploymentFolder,
  plan: Plan,
  purpose: string,
  work: (client: ShardmasterClient) => Promise<Result>,
  shardmasters: readonly string[] = groupUrls(plan, 0),
): Promise<Result> {
  const client = new ShardmasterClient({
    shardmasters,
    endpoints: endpointUrls(plan),
    ...adminAccess(folder),
  })
  return await withClient(client, purpose, work)
}

export async function membersOf(client: ShardmasterClient): Promise<Members> {
  const { groups, addresses = {} } = await client.query()
  const all = { 0: (await client.members())[0] ?? [], ...groups }
  return Object.fromEntries(Object.entries(all).map(([gid, urls]) => [gid, addresses[gid] ?? urls]))
}

export async function stateOf(client: ShardmasterClient, plan: ManagedPlan): Promise<ClusterState> {
  const members = await membersOf(client)
  const fleet = await client.machines(0)
  const lastGid = Math.max(plan.lastGid, fleet.lastGid, ...Object.keys(members).map(Number))
  return { plan: { ...withFleet(plan, fleet), lastGid }, members, fleet }
}

/** The machines that have started, and so cannot simply be given their folder again. */
export function startedIn({ plan, fleet, members }: ClusterState): readonly Machine[] {
  // During a conversion some machines have replicas but no agent. No step may run ahead of them.
  const hasStarted = (machine: Machine): boolean =>
    fleet.machines.some(({ name, state }) => name === machine.name && state !== 'retired') ||
    firstStartIn(members, machine).replicas.length > 0
  return plan.machines.filter(hasStarted)
}

/** Refuses if the cluster does not respond. */
export function askCluster(
  folder: DeploymentFolder,
  plan: ManagedPlan,
  shardmasters?: readonly string[],
): Promise<ClusterState> {
  const ask = (client: ShardmasterClient) => stateOf(client, plan)
  return withCluster(folder, plan, 'ask the cluster for its machines', ask, shardmasters)
}

/** Falls back to the plan as it is, with a warning, if the cluster does not respond. */
export async function askClusterIfUp(
  folder: DeploymentFolder,
  plan: ManagedPlan,
): Promise<ClusterState | LastKnownState> {
  try {
    // The client would retry until its timeout.
    await Promise.any([...groupUrls(plan, 0), ...endpointUrls(plan)].map(probe)).catch(() => {
      throw new Refusal('no node of the cluster can be reached')
    })
    return await askCluster(folder, plan)
  } catch (error) {
    folder.warnings.add(`${describe(error)}; using the last known list of machines`)
    return { plan, members: null, fleet: null }
  }
}

/** Resolves if the URL's port accepts a connection. */
async function probe(url: string): Promise<void> {
  const { hostname, port } = new URL(url)
  const socket = connect(Number(port), hostname.replace(/^\[|\]$/g, '')).unref()
  const timer = setTimeout(() => socket.destroy(new Error('timed out')), CONNECT_TIMEOUT_MS)
  try {
    await once(socket, 'connect')
  } finally {
    clearTimeout(timer)
    socket.destroy()
  }
}
