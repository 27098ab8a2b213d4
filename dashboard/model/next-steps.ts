// What is left to do after a recovery. The steps follow from the cluster's state, so each disappears
// once it is done, whoever has done it.

import {
  isPausedByRecovery,
  serveCommand,
  shortfallOf,
} from '../../ops/procedures/recovery/full-strength.ts'
import type { MachineView } from '../../server/client/shardmaster/fleet.ts'
import type { ClusterReader } from './cluster-reader.ts'
import type { ClusterView } from './cluster-view.ts'
import { type GroupView, groupsOf } from './groups.ts'
import { isResponding } from './node-status.ts'

export type NextSteps = {
  /** The groups that still lack a majority. */
  readonly gidsWithoutQuorum: readonly number[]
  /** The names of the machines that do not run. */
  readonly lost: readonly string[]
  /** How many machines the largest group needs beyond those that run. */
  readonly machinesMissing: number
  /** The command that starts a new machine. */
  readonly serveCommand: string
  readonly isPaused: boolean
  readonly needsShardmasters: boolean
  readonly toDecommission: readonly string[]
}

/**
 * Null unless a recovery has left something to do. A machine that is merely down must not be given
 * up, and no record says which ones a recovery gave up. So their replicas' lost votes tell.
 */
export function nextStepsOf(
  { view, fleet }: Pick<ClusterReader, 'view' | 'fleet'>,
  { isJustRecovered = false } = {},
): NextSteps | null {
  if (fleet.view === null || fleet.error !== null || !fleet.isManaged) return null
  const isPaused = fleet.view.pausedBy !== null
  const groups = groupsOf(view).filter(({ isMember }) => isMember)
  const { running, lost, toDecommission, needsShardmasters } = shortfallOf({
    groups: Object.fromEntries(groups.map(({ gid, places }) => [gid, places])),
    machines: fleet.view.machines.filter(({ state }) => state !== 'retired'),
    views: view.nodes.filter(isResponding),
    isPaused,
  })
  const isGivenUp = isJustRecovered
    ? lost.length > 0
    : wasRecovered(view) && lost.some(machine => hasLostVote(machine, groups))
  if (!isGivenUp && !isPausedByRecovery(fleet.view)) return null
  const sizeMax = Math.max(...groups.map(sizeOf))
  const usable = running.filter(({ state }) => state === 'active')
  return {
    // A learner that has just been promoted does not vote yet, but its group has a leader.
    gidsWithoutQuorum: groups
      .filter(({ leader, voting, majority }) => leader === null && voting < majority)
      .map(({ gid }) => gid),
    lost: [...new Set(lost.map(({ name }) => name))],
    machinesMissing: lost.length === 0 ? 0 : Math.max(0, sizeMax - usable.length),
    serveCommand: serveCommand(running),
    isPaused,
    needsShardmasters,
    toDecommission,
  }
}

function wasRecovered({ recent }: ClusterView): boolean {
  return recent.some(({ cause }) => cause.op === 'recover' || cause.op === 'rebuild')
}

function hasLostVote({ replicas }: MachineView, groups: readonly GroupView[]): boolean {
  return replicas.some(({ gid, replica, order }) => {
    const voters = groups.find(one => one.gid === gid)?.leader?.status?.members
    return order === 'run' && voters?.every(voter => voter.replica !== replica) === true
  })
}

function sizeOf({ places }: GroupView): number {
  return places.filter(Boolean).length
}
