// Corrects a verdict for served machines that run with an empty volume. The alert rules take them
// for dead ones, and would advise to start them or to keep them switched off.

import { unreachableText } from '../alerts/findings/machines.ts'
import { type Finding, unknown, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'
import { type WaitingMachine, waitingAdvice, waitingText } from '../views/reach/waiting-machines.ts'

const CONDITION = 'EmptyVolume'

/** Rewords the findings that call these machines unreachable, and adds one for each other machine. */
export function withWaiting(verdict: Verdict, machines: readonly WaitingMachine[]): Verdict {
  if (machines.length === 0) return verdict
  const unnamed = new Set(machines)
  const reworded = (one: Finding): Finding => {
    const symptoms = one.symptoms.map(reworded)
    const machine = machines.find(({ name }) => name === one.unreachableMachine)
    if (machine === undefined) return { ...one, symptoms }
    unnamed.delete(machine)
    const text = waitingText(machine) + one.text.slice(unreachableText(machine.name).length)
    const action = waitingAdvice(machine)
    const { unreachableMachine: _, ...rest } = one
    return { ...rest, condition: CONDITION, text, action, symptoms, runbook: null }
  }
  const known = [...verdict.findings, ...verdict.notes].map(reworded)
  const added = [...unnamed].map(machine => findingOn(machine, verdict.at))
  return verdictOf(verdict.at, [...known, ...added])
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
