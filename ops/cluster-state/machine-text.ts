// What `shardctl machine list` and the dashboard say about machines and the controller's work.

import { periodText } from '../../server/base/duration.ts'
import type { AssignedReplica } from '../../server/shardmaster/fleet/registry.ts'
import type { HistoryEntry } from '../../server/shardmaster/fleet/step.ts'
import { type FleetView, isSilent, type MachineView } from '../../server/shardmaster/fleet/view.ts'
import { bytesText, plural } from './format.ts'
import { processName } from './names.ts'

const DAY_MS = 86_400_000

export const NO_AGENTS =
  'this cluster has no agents, so it does not know its machines: shardctl members lists its replicas'

/**
 * Such as `active`, `unreachable` or `active, spare, drained for another 12 min`. `isRunning`: one
 * of its replicas is known to respond, so only its agent can be missing.
 */
export function stateText(
  machine: MachineView,
  nowMs: number,
  isRunning = false,
  active = 'active',
): string {
  const { state, isFilled, drainedUntil } = machine
  if (state === 'retired') return state
  const words = [
    state === 'active' ? !isSilent(machine) && active : state,
    isSilent(machine) && (isRunning ? 'its agent is unreachable' : 'unreachable'),
    isFilled && !machine.replicas.some(({ order }) => order === 'run') && 'spare',
    drainedUntil > nowMs && `drained for another ${periodText(drainedUntil - nowMs)}`,
  ]
  return words.filter(word => word !== false).join(', ')
}

/** A new leader knows only that the machine has not reported since the election. */
export function contactText({ state, last, silentMs }: MachineView): string {
  if (last !== null) return `${periodText(silentMs)} ago`
  return state === 'retired' ? '-' : `none since the election ${periodText(silentMs)} ago`
}

/** Each replica by its process name, with its state unless it simply runs. */
export function replicasText(machine: MachineView): string {
  const texts = machine.replicas
    .toSorted((one, other) => one.gid - other.gid)
    .map(entry => {
      const state = replicaState(machine, entry)
      return `${processName(entry.gid, machine.name)}${state === null ? '' : ` (${state})`}`
    })
  return texts.join(' ') || '-'
}

/** Null for a voter that runs, and for a replica of which a silent machine tells nothing. */
export function replicaState(machine: MachineView, entry: AssignedReplica): string | null {
  if (entry.order === 'stop') return 'set aside'
  if (entry.order !== 'run') return isSilent(machine) ? 'deleted on return' : 'being deleted'
  if (machine.last === null || isSilent(machine)) return null
  const { gid, since } = entry
  const reported = machine.last.replicas.find(one => one.gid === gid && one.since === since)
  if (reported?.obstacle && !reported.observed) return 'down'
  if (!reported?.observed) return reported?.uncleanExits === 0 ? 'starting' : 'down'
  return reported.observed.role === 'stranger' ? 'learner' : null
}

export function servicesText(machine: MachineView): string {
  const texts = machine.services.map(service => {
    const reported = machine.last?.services.find(one => one.service === service)
    return reported?.isRunning === false ? `${service} (down)` : service
  })
  const front = frontText(machine)
  if (front !== null) texts.push(front)
  const backup = isSilent(machine) ? undefined : machine.last?.backup?.state
  if (backup === 'starting' || backup === 'running' || backup === 'stalled') texts.push('backup')
  return texts.join(' ') || '-'
}

/** Null if the machine should run no front. */
export function frontText({ state, last }: MachineView): string | null {
  if (last?.front === undefined || state === 'retired') return null
  const { isServing, isSilent, obstacle, uncleanExits } = last.front
  if (isServing) return 'front'
  if (isSilent) return 'front (not responding)'
  if (obstacle === 'port') return 'front (port taken)'
  return uncleanExits === 0 ? 'front (starting)' : 'front (down)'
}

export function freeSpaceText({ last }: MachineView): string {
  if (last === null || last.totalBytes === 0) return '-'
  return `${bytesText(last.freeBytes)} (${Math.floor((100 * last.freeBytes) / last.totalBytes)} %)`
}

export function certificateText({ last }: MachineView, nowMs: number): string {
  if (last === null || last.certificateEnd === 0) return '-'
  const leftMs = last.certificateEnd - nowMs
  if (leftMs <= 0) return 'expired'
  return `${leftMs < DAY_MS ? periodText(leftMs) : plural(Math.floor(leftMs / DAY_MS), 'day')} left`
}

/** The controller's state in one sentence. */
export function controllerText({ pausedBy, standstill, work, repairAfterMs }: FleetView): string {
  if (pausedBy !== null) return `repair is paused by ${pausedBy}: shardctl repair resume ends that`
  if (standstill !== null) return `repair stands still: ${standstill}`
  const state = work.length === 0 ? 'has nothing to do' : 'is at work'
  return `repair ${state}; a replica is replaced once it has been down for ${periodText(repairAfterMs)}`
}

/** One line for each piece of the controller's work. */
export function workLines({ work }: Pick<FleetView, 'work'>): readonly string[] {
  return distinctWork(work).map(({ state, purpose, reason }) => `${state} (${purpose}): ${reason}`)
}

/** Drops repeats: the controller reports by group, and many groups may wait for one machine. */
export function distinctWork(work: FleetView['work']): FleetView['work'] {
  return [...new Map(work.map(one => [`${one.state} ${one.purpose} ${one.reason}`, one])).values()]
}

/** One line for each agent that reports and is not admitted. */
export function applicantLines({ applicants }: FleetView): readonly string[] {
  return applicants.map(({ name, id, state, reason }) => `${name} (${id}) is ${state}: ${reason}`)
}

/** A step of the controller by its purpose, and anything else by its operation. */
export function historyKind({ op, purpose }: HistoryEntry): string {
  return purpose ?? op
}

export { periodText }
