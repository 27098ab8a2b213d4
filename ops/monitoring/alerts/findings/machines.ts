// Explains an unreachable machine, and decides which other conditions are its symptoms.

import { periodText } from '../../../../server/base/duration.ts'
import { machineOf, type Scraped } from '../scrape.ts'
import { type Detail, Evidence, type Observation } from './evidence.ts'
import { type Explanation, hasNoVote } from './explanations.ts'

const GROUPS_LISTED = 3

export function machineSilent(evidence: Evidence): Explanation {
  const { series, observation } = evidence
  const { machine } = series.labels
  const processes = processesOf(evidence)
  const nodes = processes.filter(({ type }) => type !== 'up').map(({ url }) => url)
  if (nodes.length < processes.length) {
    return {
      nodes,
      text: `The agent of machine ${machine} does not report, but processes there still respond.`,
      action:
        'Restart the agent, or check its path to the shardmasters. Replicas that run are not replaced.',
    }
  }
  if (evidence.isManaged && series.value < 0 && processes.every(({ type }) => type === 'timeout')) {
    return {
      nodes,
      text: `All processes of machine ${machine} time out${serviceText(observation)}.`,
      action:
        'Check its load and its network; shardctl machine list shows whether its agent reports.',
    }
  }
  const text = `${unreachableText(String(machine))}${serviceText(observation)}.`
  const drain = holdsForMachine(evidence, 'drainedMachines')
    ? 'It was drained for maintenance. '
    : ''
  return { nodes, text, action: drain + remedy(evidence), unreachableMachine: String(machine) }
}

/** How the finding on a dead machine begins. */
export function unreachableText(machine: string): string {
  return `Machine ${machine} is unreachable`
}

function holdsForMachine({ series, observation }: Evidence, detail: Detail): boolean {
  return observation.details(detail).some(({ labels }) => labels.machine === series.labels.machine)
}

/** Whether a process is down because it is on the machine, or is the replacement of one that is. */
export function isDownWithMachine(machine: Evidence, effect: Evidence): boolean {
  const { target, gid } = effect
  if (target !== undefined && machineOf(target) === machine.series.labels.machine) return true
  const peer = String(target?.replica)
  const isNew = gid === null || effect.ofGroup('followers', { peer }).length === 0
  return isNew && isRepairing(machine)
}

/** Whether a group is short of a voter, or the archive is missing, because of the machine. */
export function isShortOfMachine(machine: Evidence, effect: Evidence): boolean {
  const processes = processesOf(machine)
  if (effect.target !== undefined) return isDownWithMachine(machine, effect)
  const affected =
    effect.gid === null
      ? machine.observation.targets.filter(({ role }) => role === 'archive')
      : effect.replicas
  const isUnlisted = affected.length === 0
  return isUnlisted || isRepairing(machine) || affected.some(one => processes.includes(one))
}

function isRepairing({ series, observation }: Evidence): boolean {
  return series.value === 0 || observation.details('runningRepairs').length > 0
}

function processesOf({ series, observation }: Evidence): readonly Scraped[] {
  return observation.targets.filter(one => machineOf(one) === series.labels.machine)
}

/** Says whether the groups serve, and whether they would survive another failure. */
function serviceText({ details, isCritical }: Observation): string {
  const groups = details('failuresTolerated')
  if (groups.length === 0) return ''
  const ready = new Set(details('readyGroups').map(({ labels }) => labels.group))
  const gidsOf = (some: typeof groups) => some.map(({ labels }) => Number(labels.group))
  const stopped = gidsOf(groups.filter(({ labels }) => !ready.has(labels.group)))
  if (stopped.length > 0) return `; ${groupsText(stopped)} cannot serve`
  // The only critical symptoms of a machine are failed requests, which count for a minute.
  const state = isCritical
    ? '; requests failed in the last minute, though all groups have a quorum'
    : '; all groups serve'
  const weak = gidsOf(groups.filter(({ value }) => value <= 0))
  if (weak.length === 0) return state
  const where = weak.length === groups.length ? '' : ` in ${groupsText(weak)}`
  return `${state}, without margin${where}`
}

function groupsText(gids: readonly number[]): string {
  const others = gids.filter(gid => gid !== 0).sort((one, other) => one - other)
  const listed =
    others.length > GROUPS_LISTED
      ? `${others.length} groups`
      : `group${others.length > 1 ? 's' : ''} ${others.join(', ')}`
  if (!gids.includes(0)) return listed
  return others.length === 0 ? 'the shardmasters' : `the shardmasters and ${listed}`
}

export function unusedMachineSilent(evidence: Evidence): Explanation {
  if (holdsForMachine(evidence, 'leavingMachines')) return { action: leavingAdvice(evidence) }
  const advice = `Start it again, or ${decommissionOf(evidence)}.`
  return { action: unlessGivenUp(evidence, advice) }
}

/** No record says which machines a recovery gave up, and they stay given up after their repair. */
function unlessGivenUp(evidence: Evidence, advice: string): string {
  if (evidence.observation.details('recovered').length === 0) return advice
  return `${givenUpAdvice(evidence)} Otherwise: ${advice}`
}

function givenUpAdvice(evidence: Evidence): string {
  const isPaused = evidence.observation.details('paused').length > 0
  const resume = isPaused ? ', run shardctl repair resume,' : ''
  const next = evidence.isManaged
    ? `add a machine${resume} and ${decommissionOf(evidence)}`
    : 'replace its replicas with empty ones'
  return `If a recovery has given it up, keep it switched off: ${next}.`
}

function leavingAdvice({ observation }: Evidence): string {
  return observation.details('paused').length > 0
    ? 'It is being decommissioned, which goes on after shardctl repair resume.'
    : 'It is being decommissioned; shardctl machine list shows what is left to do.'
}

function decommissionOf({ series }: Evidence): string {
  return `run shardctl machine decommission ${series.labels.machine}`
}

function remedy(evidence: Evidence): string {
  const { observation } = evidence
  if (holdsForMachine(evidence, 'leavingMachines')) return leavingAdvice(evidence)
  // The learner of a running repair also has no vote, and is down until it has started.
  const holds = (detail: Detail): boolean => observation.details(detail).length > 0
  const isOrdinaryRepair = holds('runningRepairs') && !holds('recovered')
  if (!isOrdinaryRepair && mayHaveRecovered(observation)) return givenUpAdvice(evidence)
  return unlessGivenUp(evidence, restartAdvice(evidence))
}

function restartAdvice(evidence: Evidence): string {
  const { series, observation, isManaged } = evidence
  const holds = (detail: Detail): boolean => observation.details(detail).length > 0
  if (!isManaged) return 'Check its power and network, start it again, and stop no other machine.'
  if (holds('paused'))
    return 'The controller is paused: start the machine, or run shardctl repair resume.'
  const decommission = decommissionOf(evidence)
  if (holds('standstill'))
    return `The controller stands still, and repairs nothing: start the machine, or add one and ${decommission}.`
  const ifLost = `If it is lost for good, ${decommission}.`
  if (series.value < 0)
    return `Start the machine; shardctl machine list shows whether and when repair begins. ${ifLost}`
  if (series.value > 0 && holdsForMachine(evidence, 'strandedReplicas'))
    return `Repair needs another machine: start this one, or add one and ${decommission}.`
  if (series.value > 0)
    return `Repair begins in ${periodText(Math.ceil(series.value) * 1000)}, unless you start the machine before. ${ifLost}`
  if (holds('blockedRepairs'))
    return `Repair is blocked: start it, or add a machine and ${decommission}; shardctl machine list says why.`
  return `The controller is repairing it; follow that with shardctl machine list. ${ifLost}`
}

/** Caches `mayHaveRecovered`, which each machine of a lost zone would compute again. */
const recovered = new WeakMap<Observation, boolean>()

/** Whether some replica is down and has no vote, as a forced recovery leaves all but one. */
function mayHaveRecovered(observation: Observation): boolean {
  const result =
    recovered.get(observation) ??
    observation.targets.some(({ type, role, gid, replica }) => {
      const labels = { role, group: String(gid), replica: String(replica) }
      return type !== 'up' && hasNoVote(new Evidence({ labels, value: 0 }, observation))
    })
  recovered.set(observation, result)
  return result
}
