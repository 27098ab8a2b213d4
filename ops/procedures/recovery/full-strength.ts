// The commands that bring a cluster of machines back to full strength after a recovery. They follow
// from the cluster's state and not from the procedure, so they also cover what an earlier, partial
// recovery has left, and the lost machines of groups that kept their majority.

import { ShardglassError } from '../../../server/client/problem.ts'
import { formatHostPort } from '../../../server/process/flag-values.ts'
import { GROUP_SIZE, isSmall } from '../../../server/shardmaster/fleet/growth.ts'
import { PAUSED_BY_RECOVERY } from '../../../server/shardmaster/fleet/merge.ts'
import { endpointOf, portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { REPORT_EVERY_MS } from '../../../server/shardmaster/fleet/report.ts'
import type { FleetView, MachineView } from '../../../server/shardmaster/fleet/view.ts'
import type { NodeView } from '../../cluster-state/cluster-view.ts'
import { plural } from '../../cluster-state/format.ts'
import { type ClusterAccess, type ClusterState, readCluster } from './cluster-state.ts'
import type { Procedure } from './procedure.ts'

type State = Pick<ClusterState, 'groups' | 'machines' | 'isPaused'> & {
  readonly views: readonly Pick<NodeView, 'url' | 'status'>[]
}

/** What keeps a cluster of machines from its full strength. */
export type Shortfall = {
  readonly running: readonly MachineView[]
  /** The machines with replicas that do not run, also those that are being decommissioned. */
  readonly lost: readonly MachineView[]
  /** How many new machines take over from the lost ones, one for one. */
  readonly successors: number
  /** The names of the lost machines that are still in service. */
  readonly toDecommission: readonly string[]
  /** The shardmasters are fewer than three, and do not grow by themselves. */
  readonly needsShardmasters: boolean
}

/** A recovery can be over before the machines that it gave up count as silent. */
const LATE_MS = 2 * REPORT_EVERY_MS
/** One running machine in --join is enough. */
const JOINED_MAX = 3

const UNREAD = 'To get back to full strength, follow shardctl health.'
export const OTHER_FLAGS = "Give a new machine the others' further flags."
export const EMPTIED =
  'A machine that runs shardglass serve on an empty volume joins again by itself: neither replace nor decommission it.'

/** Adds the steps to the result of a procedure that succeeds. */
export function withStrengthSteps(procedure: Procedure, access: ClusterAccess): Procedure {
  return {
    ...procedure,
    async run(options) {
      const result = await procedure.run(options)
      if (result.type !== 'done') return result
      return { ...result, steps: await readStrengthSteps(access) }
    },
  }
}

/** Never rejects for a failed request, which would hide that the recovery has been carried out. */
export async function readStrengthSteps(access: ClusterAccess): Promise<readonly string[]> {
  try {
    return strengthSteps(await readCluster(access, { hasHistory: false }))
  } catch (error) {
    if (error instanceof ShardglassError) return [UNREAD]
    throw error
  }
}

export function isPausedByRecovery({ pausedBy }: FleetView): boolean {
  return pausedBy === PAUSED_BY_RECOVERY
}

export function shortfallOf(state: State): Shortfall {
  const { groups, machines, isPaused } = state
  const running = machines.filter(machine => isRunning(machine, state))
  const lost = machines.filter(
    machine =>
      machine.replicas.length > 0 &&
      running.every(other => endpointOf(other) !== endpointOf(machine)),
  )
  // A group that has left needs no further replica.
  const seated = lost.filter(({ replicas }) =>
    replicas.some(({ gid, order }) => order === 'run' && gid in groups),
  )
  return {
    running,
    lost,
    successors: new Set(seated.map(endpointOf)).size,
    toDecommission: [...new Set(lost.flatMap(one => (one.state === 'active' ? one.name : [])))],
    needsShardmasters: isPaused && hasFewShardmasters(state),
  }
}

/** Each step is a command with a comment. None in a cluster without agents. */
export function strengthSteps(state: State): readonly string[] {
  const { machines, isPaused } = state
  if (machines.length === 0) return []
  const { running, lost, successors, toDecommission, needsShardmasters } = shortfallOf(state)
  if (lost.length === 0 && !isPaused)
    return ['Repair brings back any replica that is missing: see shardctl machine list.']
  const steps = [
    successors > 0 && `${serveCommand(running)}  # on ${plural(successors, 'new machine')}`,
    'shardctl machine list  # until it shows every machine that runs',
    isPaused && 'shardctl repair resume  # repair is paused',
    needsShardmasters && 'shardctl group grow 0  # to three shardmasters',
    ...toDecommission.map(name => `shardctl machine decommission ${name}  # also locks it out`),
    'shardctl health  # until it is good',
  ].filter(step => step !== false)
  return [
    'To get back to full strength:',
    ...steps.map((step, at) => `  ${at + 1}. ${step}`),
    ...(successors > 0 ? [OTHER_FLAGS] : []),
    ...(lost.length > 0 ? [EMPTIED] : []),
  ]
}

/** Shardmasters that have just been recovered have not heard from every agent yet. */
function isRunning(machine: MachineView, { views }: State): boolean {
  if (machine.last !== null && machine.silentMs < LATE_MS) return true
  const urls = machine.replicas.map(entry => urlAt(machine, portIndexOf(entry)))
  return views.some(({ url, status }) => status !== null && urls.includes(url))
}

/** `refound` starts fewer than before if too few machines are left. */
function hasFewShardmasters({ groups }: State): boolean {
  const sizeOf = (places: readonly string[] = []): number => places.filter(Boolean).length
  return isSmall(sizeOf(groups[0])) && Object.values(groups).some(one => sizeOf(one) >= GROUP_SIZE)
}

/** The machines of the first --join may all be lost, so it names some that run. */
export function serveCommand(running: readonly MachineView[]): string {
  const places = running.map(({ host, basePort }) => formatHostPort({ host, port: basePort }))
  const join = [...new Set(places)].slice(0, JOINED_MAX).join()
  const port = running[0] === undefined ? '' : ` --base-port ${running[0].basePort}`
  return `shardglass serve --join ${join} --host NEW_HOST${port} --data data --secret-file cluster.secret`
}
