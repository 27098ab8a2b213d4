// `shardctl recover --readmit`: lets a retired machine in again, so that a group can be recovered
// from its directories.

import { poll } from '../../../server/process/poll.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { nodeViews } from '../../cluster-state/cluster-view.ts'
import { machineNamed, managedFleet, showResult } from '../machines/fleet.ts'
import { CODE, type Session, say, sayFailure } from '../session.ts'

const START_MS = 60_000

/**
 * Returns the exit code, or null if the machine is not retired, so that the recovery can go on. No
 * recovery follows in the same run, since none could be previewed while the machine was refused.
 */
export async function readmit(
  session: Session,
  text: string,
  yes: boolean,
): Promise<number | null> {
  const { shardmasters, isJson } = session
  const fleet = await managedFleet(session)
  const { name, state } = machineNamed(fleet, text)
  // Under one name, a retired disk may stand beside the disk that has replaced it.
  const isRefused = fleet.applicants.some(one => one.name === name && one.state === 'refused')
  if (state !== 'retired' && !isRefused) return null
  const action = { op: 'readmit', name } as const
  showResult(session, await shardmasters.changeMachines(action, { isPreview: !yes }))
  if (!yes) {
    if (!isJson) say('To proceed, run the same command with --yes. That recovers nothing yet.')
    return CODE.usage
  }
  session.hasChanged = true
  if (await poll(() => hasStarted(session, name), Boolean, { timeoutMs: START_MS })) {
    if (!isJson) say(`${name} runs its replicas again: shardctl recover now previews the recovery`)
    return CODE.ok
  }
  const detail = `${name} is readmitted, but its replicas do not respond: start it, then run shardctl recover`
  sayFailure({ code: 'not-finished', outcome: 'unknown', detail }, isJson)
  return CODE.unavailable
}

async function hasStarted(session: Session, name: string): Promise<boolean> {
  const machine = machineNamed(await session.shardmasters.machines(0), name)
  const urls = machine.replicas.flatMap(entry =>
    entry.order === 'run' ? urlAt(machine, portIndexOf(entry)) : [],
  )
  const views = await nodeViews(urls, session.token)
  return machine.last !== null && views.every(({ status }) => status !== null)
}
