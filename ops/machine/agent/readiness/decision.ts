// Decides whether a rollout may go on past this machine, without I/O.
//
// After its start a machine must prove itself: a rollout takes the next machine down on its word.
// From then on only its ability to serve counts. A fault elsewhere would otherwise take all
// machines out of the load balancer at once.

import { machineProblem } from '../../../../server/base/machine-problem.ts'
import { FLOOR_VERSION } from '../../../../server/base/rules.ts'
import type { ReplicaStatus } from '../../../../server/base/status.ts'
import type { AgentState } from '../../../../server/shardmaster/fleet/agent-plan.ts'
import { groupName } from '../../../../server/shardmaster/fleet/controller-survey.ts'
import type { AssignedReplica, Service } from '../../../../server/shardmaster/fleet/registry.ts'
import type { ReportedFront } from '../../../../server/shardmaster/fleet/report.ts'

/** What an override names: a group id, with 0 for the shardmasters, a service or the front. */
export type Subject = number | Service | 'front'

export type Wait = {
  readonly type: 'machine' | 'admission' | 'orders' | 'copy' | 'replica' | 'service'
  /** Null if no override applies. */
  readonly subject: Subject | null
  readonly reason: string
}

export type Facts = {
  readonly state: Pick<AgentState, 'assignment' | 'unlisted' | 'refusal'>
  readonly isStopping: boolean
  /** Why the machine does not follow current orders; null if it does. */
  readonly ordersProblem: string | null
  /** Whether the shardmasters' leader has responded to the last report. */
  readonly isHeard: boolean
  /** Whether the machine reaches neither that leader nor any replica that serves keys. */
  readonly isCutOff: boolean
  readonly isApiServed: boolean
  /** As `replicaProblem`, for the process of this entry. */
  readonly problemOf: (entry: AssignedReplica) => string | null
  readonly isServing: (service: Service) => boolean
  /** Null unless the machine should run a front. */
  readonly front: Pick<ReportedFront, 'isServing' | 'isSilent'> | null
}

export type Decision = {
  /** Whether the machine has been ready with an assignment since it started or was refused. */
  readonly isProven: boolean
  /** The machine is ready exactly if this is empty. */
  readonly blocking: readonly Wait[]
  /** The waits that an operator has waived. Each leaves this list for good when it ends. */
  readonly overridden: readonly Wait[]
}

export const UNPROVEN: Decision = { isProven: false, blocking: [], overridden: [] }

export function decide(before: Decision, facts: Facts): Decision {
  const { assignment, refusal } = facts.state
  const waits = waitsOf(facts)
  const overridden = waits.filter(wait => before.overridden.some(one => isSameWait(one, wait)))
  const wasProven = before.isProven && refusal === null
  const preventsServing = ({ type }: Wait): boolean =>
    type === 'machine' || (type === 'orders' && facts.isCutOff)
  const blocking = waits.filter(
    wait => !overridden.includes(wait) && (!wasProven || preventsServing(wait)),
  )
  const isProven = wasProven || (blocking.length === 0 && assignment !== null)
  return { isProven, blocking, overridden }
}

/** Waives what blocks the machine for these subjects at present, and nothing that comes later. */
export function withOverride(decision: Decision, subjects: readonly Subject[]): Decision {
  const waived = decision.blocking.filter(wait => subjects.some(one => one === wait.subject))
  return { ...decision, overridden: [...decision.overridden, ...waived] }
}

export function isSameWait(one: Wait, other: Wait): boolean {
  return one.type === other.type && one.subject === other.subject
}

/** Completes "its replica of group 1 …"; null if the replica votes and has caught up. */
export function replicaProblem(status: ReplicaStatus): string | null {
  const { role, leader, isReady, snapshot, rules } = status
  const problem = machineProblem(status)
  if (problem !== null) return `cannot serve: ${problem}`
  if (snapshot !== undefined) return 'is copying the data'
  if (role === 'forming' || role === 'stranger') return 'has no vote yet'
  if (isReady) return null
  if (rules.current < FLOOR_VERSION && rules.current > 0)
    return `is at cluster version ${rules.current}; if that lasts, ${leader === null ? 'start this release on all machines' : 'run shardctl upgrade finish'}`
  return leader === null ? 'has no leader' : 'has not caught up'
}

function waitsOf(facts: Facts): readonly Wait[] {
  const { state, ordersProblem } = facts
  const { assignment, refusal } = state
  if (facts.isStopping) return [ownFault('the machine is stopping')]
  if (refusal !== null) return [ownFault(refusal)]
  if (assignment === null) {
    const reason = `its assignment is unknown: ${ordersProblem}`
    return [{ type: 'admission', subject: facts.isHeard ? null : 0, reason }]
  }
  const waits: Wait[] = []
  if (ordersProblem !== null) waits.push({ type: 'orders', subject: 0, reason: ordersProblem })
  if (!facts.isApiServed) waits.push(ownFault('its API port is not served'))
  for (const entry of [...assignment.record.replicas, ...state.unlisted].filter(isNeeded)) {
    const problem = facts.problemOf(entry)
    const reason = `its replica of ${groupName(entry.gid)} ${problem}`
    if (problem !== null) waits.push({ type: 'replica', subject: entry.gid, reason })
  }
  for (const gid of assignment.awaited ?? []) {
    const reason = `its lost replica of ${groupName(gid)} has yet to be rebuilt`
    waits.push({ type: 'copy', subject: gid, reason })
  }
  for (const service of assignment.record.services.filter(one => !facts.isServing(one)))
    waits.push({ type: 'service', subject: service, reason: `the ${service} has not started` })
  if (facts.front?.isServing === false) {
    const reason = facts.front.isSilent ? 'the front does not respond' : 'the front has not started'
    waits.push({ type: 'service', subject: 'front', reason })
  }
  return waits
}

/** A group that is being added holds no data, and may wait for its turn or for another machine. */
function isNeeded({ order, gid, since, founders }: AssignedReplica): boolean {
  return order === 'run' && (gid === 0 || since === 0 || founders === null)
}

function ownFault(reason: string): Wait {
  return { type: 'machine', subject: null, reason }
}
