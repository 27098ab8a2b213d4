// Corrects one observer's verdict by what else is known. The alert rules take every silent process
// for a dead one and every late response for a fault, although the observer may be cut off, a
// machine may accept no new connections, or a CPU may be full. The dashboard and `shardctl health`
// both end with `corrected`, so they agree.

import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import {
  type FleetView,
  isSilent,
  type MachineView,
} from '../../../server/shardmaster/fleet/view.ts'
import { scheduleStatus } from '../../cluster-state/backup-schedule.ts'
import type { AgentState } from '../../cluster-state/reach/agent-states.ts'
import type { WaitingMachine } from '../../cluster-state/reach/waiting-machines.ts'
import { namesText } from '../alerts/findings/explanations.ts'
import {
  type Finding,
  unknown,
  type Verdict,
  verdictOf,
  worstOf,
} from '../alerts/findings/verdict.ts'
import { machineOf, roleOf, type Scraped } from '../alerts/scrape.ts'
import { withSchedule } from './backups.ts'
import { withControllerReasons } from './controller.ts'
import { type FullCpu, isDueToCpu, processorFinding } from './full-cpus.ts'
import { type Fleet, withPlannedWork } from './planned-work.ts'
import { worstImpact } from './ranking.ts'
import { withoutUnreached } from './reach.ts'
import { withWaiting } from './waiting.ts'

export type Witnesses = {
  /** The observer's last scrape. */
  readonly scraped: readonly Scraped[]
  readonly fullCpus: readonly FullCpu[]
  /** As the shardmasters' leader has just listed them; empty without a leader. */
  readonly fleet: readonly MachineView[]
  /** From the same response. */
  readonly controller: FleetView | null
  /** The latest view of the fleet. Planned work goes on while the shardmasters elect a leader. */
  readonly lastFleet: Fleet | null
  readonly agents: readonly AgentState[]
  readonly waiting: readonly WaitingMachine[]
}

/** The condition of a verdict that rests on the view of half of the machines, or of fewer. */
export const MINORITY = 'MinorityView'
/** One machine that cannot connect may be at fault itself. */
const WITNESSES_MIN = 2
const NO_QUORUM = ['ShardglassQuorumLost', 'ShardglassNoLeader', 'ShardglassDataMissing']

export function corrected(observed: Verdict, witnesses: Witnesses): Verdict {
  return withSchedule(reconsidered(observed, witnesses), scheduleStatus(witnesses.controller))
}

function reconsidered(observed: Verdict, witnesses: Witnesses): Verdict {
  const { scraped, fullCpus, fleet, controller, lastFleet, agents, waiting } = witnesses
  const closed = closedMachines(fleet).filter(one => fullCpus.every(cpu => cpu.machine !== one))
  const advised = controller ? withControllerReasons(observed, controller) : observed
  let verdict = withClosed(advised, closed, scraped)
  if (observed.status === 'good') return verdict
  verdict = withWaiting(verdict, waiting)
  if (fullCpus.length > 0) {
    const cause = processorFinding(fullCpus, scraped, verdict.at)
    verdict = explainedBy(cause, verdict, one => isDueToCpu(one, fullCpus, scraped))
  }
  verdict = withLateReplicas(verdict, scraped)
  const others = agents.filter(({ name }) => waiting.every(one => one.name !== name))
  verdict = withAgentStates(verdict, others)
  const named = [...agents, ...waiting].map(({ name }) => name)
  verdict = withDoubt(verdict, scraped, [...named, ...closed, ...fullCpus.map(one => one.machine)])
  return lastFleet ? withPlannedWork(verdict, lastFleet, scraped) : verdict
}

/** The machines that have run for a while, and to whose running replicas several others cannot connect. */
export function closedMachines(fleet: readonly MachineView[]): readonly string[] {
  const reporting = fleet.filter(one => one.state !== 'retired' && !isSilent(one))
  const failures = reporting.flatMap(({ last }) => last?.unreached ?? [])
  const steady = reporting.filter(({ last }) => !last?.hasJustReturned)
  const closed = steady.flatMap(machine => {
    const running = machine.replicas
      .filter(({ gid }) => machine.last?.replicas.some(one => one.gid === gid && one.observed))
      .map(entry => urlAt(machine, portIndexOf(entry)))
    return failures.filter(url => running.includes(url)).length >= WITNESSES_MIN ? machine.name : []
  })
  // If most machines are late for each other, none of them is the cause.
  return 2 * closed.length < reporting.length ? closed : []
}

function withClosed(
  verdict: Verdict,
  machines: readonly string[],
  scraped: readonly Scraped[],
): Verdict {
  if (machines.length === 0) return verdict
  const processes = scraped.filter(one => machines.includes(machineOf(one)))
  const finding = unknown({
    condition: 'NoNewConnections',
    level: 'warn',
    impact: 'slow',
    text: `${machinesText(machines, 'accept')} no new connections: other machines cannot connect, although open connections work.`,
    action:
      'Check the firewall, the connection tracking table and the limit of open files there. Restart no other machine until then.',
    nodes: processes.map(({ url }) => url),
    since: verdict.at,
    href: '/machines',
  })
  return withoutUnreached(verdict, processes.filter(isMute), finding)
}

/** A replica that misses a scrape on a machine that responds is late, and no reason for a recovery. */
function withLateReplicas(verdict: Verdict, scraped: readonly Scraped[]): Verdict {
  const heard = new Set(scraped.filter(one => !isMute(one)).map(machineOf))
  const late = scraped.filter(one => one.type === 'timeout' && heard.has(machineOf(one)))
  const isDoubtful = ({ condition, nodes }: Finding): boolean =>
    NO_QUORUM.includes(condition) && late.some(({ url }) => nodes.includes(url))
  if (!verdict.findings.some(isDoubtful)) return verdict
  const action =
    'A silent replica is on a machine that responds, so it may only be late. Wait a minute, and look for what slows or pauses it.'
  const findings = verdict.findings.map(one =>
    isDoubtful(one) ? { ...withoutAdvice(one), action } : one,
  )
  return verdictOf(verdict.at, [...findings, ...verdict.notes])
}

/** Begins the verdict on an outage with what the machines without a responding replica say. */
export function withAgentStates(verdict: Verdict, agents: readonly AgentState[]): Verdict {
  const unready = agents.filter(({ problem }) => problem !== null)
  if (verdict.status !== 'critical' || unready.length === 0) return verdict
  const states = [...new Set(unready.map(({ problem }) => problem))].map(problem => {
    const names = unready.filter(one => one.problem === problem).map(({ name }) => name)
    return `${machinesText(names, 'run')}, but no replica responds there: ${problem}.`
  })
  const finding = unknown({
    condition: 'NoReplicaRuns',
    level: 'bad',
    impact: 'failing',
    text: states.join(' '),
    action: "Read the agents' logs for why the replicas do not start.",
    since: verdict.at,
    href: '/machines',
  })
  return verdictOf(verdict.at, [finding, ...verdict.findings, ...verdict.notes])
}

/**
 * A minority cannot tell dead machines from a partition, behind which the cluster may serve. So no
 * finding keeps its advice: a recovery, for one, would split the cluster and lose writes. Machines
 * that have a quorum of every group, as after a recovery, are the cluster, however few they are.
 */
function withDoubt(
  verdict: Verdict,
  scraped: readonly Scraped[],
  alsoReached: readonly string[],
): Verdict {
  const responding = scraped.filter(one => !isMute(one))
  const heard = new Set([...responding.map(machineOf), ...alsoReached])
  const machines = new Set(scraped.filter(one => one.role === roleOf(one.gid)).map(machineOf))
  const reached = [...machines.intersection(heard)].sort()
  const lacksQuorum = ({ condition, symptoms }: Finding): boolean =>
    NO_QUORUM.includes(condition) || symptoms.some(lacksQuorum)
  if (2 * reached.length > machines.size || !verdict.findings.some(lacksQuorum)) return verdict
  const doubt = unknown({
    condition: MINORITY,
    text: doubtText(reached, [...machines.difference(heard)].sort()) + scopeText(verdict, scraped),
    action:
      'Check the network from here, and run shardctl health on another machine. If the others are down, start them, except any that a recovery has given up; the runbook says what to do if that is impossible.',
    nodes: scraped.filter(isMute).map(({ url }) => url),
    since: verdict.at,
    runbook: '/runbook#shardglassquorumlost',
  })
  const isSeen = ({ nodes, impact, level }: Finding): boolean =>
    level === 'unknown' ||
    impact === 'data' ||
    (nodes.length > 0 && nodes.every(url => responding.some(one => one.url === url)))
  const plain = [...verdict.findings, ...verdict.notes].map(withoutAdvice)
  return explainedBy(doubt, verdictOf(verdict.at, plain), one => !isSeen(one))
}

function doubtText(reached: readonly string[], silent: readonly string[]): string {
  if (reached.length === 0)
    return 'No machine responds. They may be down, or this one may be cut off from them.'
  const names = `No quorum on this side, without ${namesText(silent)}: only ${namesText(reached)}`
  return reached.length === 1
    ? `${names} responds. This machine reaches no other; it may be the one cut off.`
    : `${names} respond. They may be the ones cut off.`
}

/** Names the groups without a quorum, if others still have theirs on this side. */
function scopeText({ findings }: Verdict, scraped: readonly Scraped[]): string {
  const lacking = findings
    .flatMap(one => [one, ...one.symptoms])
    .filter(({ condition }) => NO_QUORUM.includes(condition))
  const gids = [...new Set(lacking.flatMap(({ gid }) => gid ?? []))].sort((a, b) => a - b)
  if (gids.length === 0 || scraped.every(({ gid }) => gid === null || gids.includes(gid))) return ''
  return ` It stops ${namesText(gids.map(gid => (gid === 0 ? 'the shardmasters' : `group ${gid}`)))}.`
}

function withoutAdvice({ recovery: _, ...finding }: Finding): Finding {
  // A gap in the check, unlike a rule's finding, only says how to close the gap.
  const isGap = finding.level === 'unknown' && finding.runbook === null
  const action = isGap ? finding.action : ''
  return { ...finding, action, symptoms: finding.symptoms.map(withoutAdvice) }
}

/** Makes findings the symptoms of `cause`, which takes the first one's place and the worst level. */
function explainedBy(
  cause: Finding,
  verdict: Verdict,
  isSymptom: (finding: Finding) => boolean,
): Verdict {
  const explained = verdict.findings.filter(isSymptom)
  const merged: Finding = {
    ...cause,
    level: worstOf(explained.map(({ level }) => level)),
    impact: worstImpact(explained.map(({ impact }) => impact)),
    since: Math.min(...explained.map(({ since }) => since)),
    symptoms: explained
      .flatMap(one => [{ ...one, symptoms: [] }, ...one.symptoms])
      .filter(({ condition }) => condition !== cause.condition)
      .map(withoutAdvice),
  }
  const findings = verdict.findings.flatMap(one =>
    one === explained[0] ? merged : explained.includes(one) ? [] : one,
  )
  return verdictOf(verdict.at, [...findings, ...verdict.notes])
}

function machinesText(names: readonly string[], verb: string): string {
  return names.length > 1 ? `Machines ${namesText(names)} ${verb}` : `Machine ${names[0]} ${verb}s`
}

function isMute({ type }: Scraped): boolean {
  return type === 'down' || type === 'timeout'
}
