// What the commands on machines share: reading the fleet, finding a machine, printing the result of
// an action, and following the controller.

import { ShardglassError } from '../../../server/client/problem.ts'
import { escaped } from '../../../server/process/log.ts'
import type { ActionResult } from '../../../server/shardmaster/fleet/step.ts'
import type { FleetView, MachineView } from '../../../server/shardmaster/fleet/view.ts'
import { controllerText, NO_AGENTS, workLines } from '../../cluster-state/machine-text.ts'
import { warn } from '../confirmation.ts'
import { type Session, say, sayFailure, show, UsageError } from '../session.ts'
import type { WaitTimeout } from '../wait-timeout.ts'

export type WaitFlags = {
  readonly plan?: boolean
  readonly wait?: boolean
  readonly waitSeconds?: string
}

const POLL_MS = 500
const NAMES_LISTED = 20

/**
 * Reads the fleet, and rejects if no machine is registered. `instead`: the command that does the
 * same without agents.
 */
export async function managedFleet(
  session: Session,
  { historyLimit = 0, instead }: { readonly historyLimit?: number; readonly instead?: string } = {},
): Promise<FleetView> {
  const advice = instead === undefined ? '' : `. Without agents, use shardctl ${instead}`
  const fleet = await session.shardmasters.machines(historyLimit)
  if (fleet.machines.length === 0) throw conflict(NO_AGENTS + advice)
  return fleet
}

export function conflict(detail: string): ShardglassError {
  return new ShardglassError({ code: 'conflict', status: 409, outcome: 'not_applied', detail })
}

/**
 * The machine with this name, in any letter case. Of several records under one name, one that is
 * not retired and has reported last is preferred.
 */
export function machineNamed({ machines }: FleetView, text: string): MachineView {
  const wanted = text.trim().toLowerCase()
  const rank = ({ state }: MachineView): number => Number(state === 'retired')
  const [found] = machines
    .filter(({ name }) => [wanted, wanted.replace(/^\[(.*)\]$/, '$1')].includes(name.toLowerCase()))
    .sort((one, other) => rank(one) - rank(other) || one.silentMs - other.silentMs)
  if (found !== undefined) return found
  const names = [...new Set(machines.map(({ name }) => name))]
  const known =
    names.length > NAMES_LISTED ? 'see shardctl machine list' : `there are ${names.join(', ')}`
  throw new UsageError(`there is no machine "${text}": ${known}`)
}

/** Prints an action's effects as the command's result, and its warnings on standard error. */
export function showResult(session: Session, result: ActionResult): void {
  if (!session.isJson) for (const warning of result.warnings) warn(session, escaped(warning))
  show(session, result, result.effects.map(escaped).join('\n'))
}

/**
 * Polls the fleet until `isOver` holds, and prints the controller's work as it changes. Returns the
 * last view, or null after a timeout. An election among the shardmasters does not end the wait.
 */
export async function followController(
  session: Session,
  timeout: WaitTimeout,
  isOver: (fleet: FleetView) => boolean | Promise<boolean>,
): Promise<FleetView | null> {
  let printed: readonly string[] = []
  const last = await timeout.until(POLL_MS, async () => {
    try {
      const fleet = await session.shardmasters.machines(0)
      if (await isOver(fleet)) return fleet
      const isStill = fleet.pausedBy !== null || fleet.standstill !== null
      const lines = isStill ? [controllerText(fleet)] : workLines(fleet)
      const news = session.isJson ? [] : lines.filter(line => !printed.includes(line))
      for (const line of news) say(escaped(line))
      printed = lines
      timeout.note(`${fleet.revision} ${receivedBytes(fleet)}`)
    } catch (error) {
      const isTransient = error instanceof ShardglassError && (error.status ?? 503) >= 500
      if (!isTransient) throw error
    }
    return null
  })
  if (last) return last
  const detail = 'timed out waiting for the controller, which goes on: see shardctl repair status'
  sayFailure({ code: 'not-finished', outcome: 'unknown', detail }, session.isJson)
  return null
}

function receivedBytes({ machines }: FleetView): number {
  const replicas = machines.flatMap(({ last }) => last?.replicas ?? [])
  return replicas.reduce((sum, { observed }) => sum + (observed?.receivedBytes ?? 0), 0)
}
