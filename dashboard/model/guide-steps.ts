// The four steps of the overview's guide: which group each would use, or why it cannot be taken.

import type { Services } from '../services.ts'
import { type GroupView, groupsOf } from './groups.ts'
import { STEPS, type Step } from './guide.ts'
import type { KeyAccess } from './key-client.ts'
import type { SampleRun } from './sample-traffic.ts'

export type StepState = {
  readonly step: Step
  /** Why the step cannot be taken now; null if it can. */
  readonly obstacle: string | null
  /** The page that shows its result; null until it is taken. */
  readonly result: string | null
}

export type GuideModel = {
  readonly steps: readonly StepState[]
  /** The group that would join; null if agents would start a new one. */
  readonly spare: number | null
  readonly traffic: SampleRun | null
}

const NO_GROUP = 'No group has joined yet, so nothing can store a key. Add one first.'

export function guideModel({ reader, guide, clients }: Services): GuideModel {
  const groups = groupsOf(reader.view)
  const { isManaged } = reader.fleet
  const spare = isManaged ? null : (spareAmong(groups)?.gid ?? null)
  const members = groups.filter(({ gid, isMember }) => gid > 0 && isMember)
  const obstacles: Record<Step, string | null> = {
    write: servingObstacle(members),
    traffic: servingObstacle(members),
    group:
      isManaged || spare !== null
        ? null
        : 'No spare group is running, and this cluster has no agents that could start one.',
    leader: electionObstacle(members, clients.hasArchive),
  }
  const steps = STEPS.map(step => ({
    step,
    obstacle: obstacles[step],
    result: guide.results.get(step) ?? null,
  }))
  return { steps, spare, traffic: guide.traffic.latest }
}

/** Reaches keys by the last poll: the guide must not make the cluster count as watched. */
export function sampleAccess(services: Services, token: string): KeyAccess {
  const { connections, bulkConnections, keyNodes, reader } = services
  return { connections, bulkConnections, keyNodes, view: reader.view, token }
}

/** A group that runs, and has never joined. */
export function spareAmong(groups: readonly GroupView[]): GroupView | undefined {
  return groups.find(
    ({ isPlaced, isMember, hasLeft, leader }) =>
      isPlaced && !isMember && !hasLeft && leader !== null,
  )
}

/** A serving group in which another replica can take over, and whose replicas all vote. */
export function electorAmong(groups: readonly GroupView[]): GroupView | undefined {
  return groups.find(
    ({ gid, isMember, leader, voting, replicas }) =>
      gid > 0 && isMember && leader !== null && voting > 1 && voting === replicas.length,
  )
}

function servingObstacle(members: readonly GroupView[]): string | null {
  if (members.length === 0) return NO_GROUP
  const down = members.find(({ spare }) => spare < 0)
  return down === undefined ? null : `Group ${down.gid} has no majority at the moment.`
}

function electionObstacle(members: readonly GroupView[], hasArchive: boolean): string | null {
  if (members.length === 0) return 'No group has joined yet. Add one first.'
  if (members.every(({ replicas }) => replicas.length === 1))
    return 'Each group has one replica, so no other can take over.'
  if (!hasArchive) return 'Elections are replayed from the trace archive, and there is none.'
  return electorAmong(members) ? null : 'No group has a leader and all its replicas at the moment.'
}
