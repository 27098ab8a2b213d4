// Corrects a verdict for served machines that run with an empty volume. The alert rules take them
// for dead ones, and would advise to start them or to keep them switched off.

import {
  type WaitingMachine,
  waitingAdvice,
  waitingText,
} from '../../cluster-state/reach/waiting-machines.ts'
import { namesText } from '../alerts/findings/explanations.ts'
import { unreachableText } from '../alerts/findings/machines.ts'
import { type Finding, unknown, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'

const CONDITION = 'EmptyVolume'

/**
 * Rewords the findings that call these machines unreachable, and adds one for each other machine.
 * A machine that a lost quorum lacks comes before that finding, as its cause.
 */
export function withWaiting(verdict: Verdict, machines: readonly WaitingMachine[]): Verdict {
  if (machines.length === 0) return verdict
  const outages = verdict.findings.filter(one => lackedBy(one, machines).length > 0)
  const causes = new Set(outages.flatMap(one => lackedBy(one, machines)))
  const isStated = (one: Finding): boolean =>
    [...causes].some(({ name }) => name === one.unreachableMachine)
  const unnamed = new Set(machines.filter(one => !causes.has(one)))
  const reworded = (one: Finding): Finding => {
    const symptoms = one.symptoms.filter(own => !isStated(own)).map(reworded)
    const machine = machines.find(({ name }) => name === one.unreachableMachine)
    if (machine === undefined) return { ...one, symptoms }
    unnamed.delete(machine)
    const text = waitingText(machine) + one.text.slice(unreachableText(machine.name).length)
    const action = waitingAdvice(machine)
    const { unreachableMachine: _, ...rest } = one
    return { ...rest, condition: CONDITION, text, action, symptoms, runbook: null }
  }
  const known = [...verdict.findings, ...verdict.notes].flatMap(one => {
    if (isStated(one)) return []
    if (!outages.includes(one)) return [reworded(one)]
    const { level, impact, since } = one
    const before = one === outages[0] ? [...causes] : []
    return [
      ...before.map(machine => ({ ...findingOn(machine, since), level, impact })),
      { ...reworded(one), action: outageAdvice(one, lackedBy(one, machines)) },
    ]
  })
  const added = [...unnamed].map(machine => findingOn(machine, verdict.at))
  return verdictOf(verdict.at, [...known, ...added])
}

function lackedBy(outage: Finding, machines: readonly WaitingMachine[]): readonly WaitingMachine[] {
  if (outage.condition !== 'ShardglassQuorumLost') return []
  return machines.filter(({ nodes }) => nodes.some(url => outage.nodes.includes(url)))
}

function outageAdvice(outage: Finding, lacked: readonly WaitingMachine[]): string {
  const mount = `Mount the volume of ${namesText(lacked.map(({ name }) => name))}`
  return outage.nodes.every(url => lacked.some(({ nodes }) => nodes.includes(url)))
    ? `${mount}. Only if that data is lost for good, run shardctl recover ${outage.gid}.`
    : `${mount} first. ${outage.action}`
}

/** Puts the machines before the findings on a cluster that serves no client. */
export function afterWaiting(verdict: Verdict, machines: readonly WaitingMachine[]): Verdict {
  return verdictOf(verdict.at, [...verdictOnWaiting(machines).findings, ...verdict.findings])
}

/** The verdict when every given address leads to such a machine, so that none serves a client. */
export function verdictOnWaiting(machines: readonly WaitingMachine[]): Verdict {
  const at = Date.now()
  return verdictOf(
    at,
    machines.map(one => ({ ...findingOn(one, at), level: 'bad', impact: 'failing' })),
  )
}

function findingOn(machine: WaitingMachine, since: number): Finding {
  return unknown({
    key: `${CONDITION} ${machine.name}`,
    condition: CONDITION,
    level: 'warn',
    text: `${waitingText(machine)}.`,
    action: waitingAdvice(machine),
    nodes: machine.nodes,
    since,
  })
}
