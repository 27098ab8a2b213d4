// The commands that bring a cluster of machines back to full strength after a recovery. They follow
// from the cluster's state and not from the procedure, so they also cover what an earlier, partial
// recovery has left, and the lost machines of groups that kept their majority.

import { ShardglassError } from '../../../server/client/problem.ts'
import { formatHostPort } from '../../../server/process/flag-values.ts'
import { GROUP_SIZE, isSmall } from '../../../server/shardmaster/fleet/growth.ts'
import { endpointOf, portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { REPORT_EVERY_MS } from '../../../server/shardmaster/fleet/report.ts'
import type { MachineView } from '../../../server/shardmaster/fleet/view.ts'
import { plural } from '../../cluster-state/format.ts'
import { type ClusterAccess, type ClusterState, readCluster } from './cluster-state.ts'
import type { Procedure } from './procedure.ts'

type State = Pick<ClusterState, 'groups' | 'machines' | 'views' | 'isPaused'>

/** A recovery can be over before the machines that it gave up count as silent. */
const LATE_MS = 2 * REPORT_EVERY_MS
/** One running machine in --join is enough. */
const JOINED_MAX = 3

const UNREAD = 'To get back to full strength, follow shardctl health.'
const OTHER_FLAGS = "Give a new machine the others' further flags."
const EMPTIED =
  'A machine that runs shardglass serve on an empty volume joins again by itself: neither replace nor decommission it.'

/** Adds the steps to the result of a procedure that succeeds. */
export function withStrengthSteps(procedure: Procedure, access: ClusterAccess): Procedure {
  return {
    ...procedure,
    async run(options) {
      const result = await procedure.run(options)
      if (result.type !== 'done') return result
      return { ...result, lines: [...result.lines, ...(await readStrengthSteps(access))] }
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

/** Each step is a command with a comment. None in a cluster without agents. */
export function strengthSteps(state: State): readonly string[] {
  const { groups, machines, isPaused } = state
  if (machines.length === 0) return []
  const running = machines.filter(machine => isRunning(machine, state))
  const lost = machines.filter(
    machine =>
      machine.replicas.length > 0 &&
      running.every(other => endpointOf(other) !== endpointOf(machine)),
  )
  if (lost.length === 0 && !isPaused)
    return ['Repair brings back any replica that is missing: see shardctl machine list.']
  // A group that has left needs no further replica.
  const seated = lost.filter(({ replicas }) =>
    replicas.some(({ gid, order }) => order === 'run' && gid in groups),
  )
  const successors = new Set(seated.map(endpointOf)).size
  const names = [...new Set(lost.flatMap(({ name, state }) => (state === 'active' ? name : [])))]
  const steps = [
    successors > 0 && `${serveCommand(running)}  # on ${plural(successors, 'new machine')}`,
    'shardctl machine list  # until it shows every machine that runs',
    isPaused && 'shardctl repair resume  # repair is paused',
    isPaused && hasFewShardmasters(state) && 'shardctl group grow 0  # to three shardmasters',
    ...names.map(name => `shardctl machine decommission ${name}  # also locks it out`),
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
function serveCommand(running: readonly MachineView[]): string {
  const places = running.map(({ host, basePort }) => formatHostPort({ host, port: basePort }))
  const join = [...new Set(places)].slice(0, JOINED_MAX).join()
  const port = running[0] === undefined ? '' : ` --base-port ${running[0].basePort}`
  return `shardglass serve --join ${join} --host NEW_HOST${port} --data data --secret-file cluster.secret`
}
