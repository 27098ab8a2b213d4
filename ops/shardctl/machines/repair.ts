// `shardctl repair`: shows the controller's work and history, pauses it, and sets its delay.

import { SECOND } from '../../../server/base/duration.ts'
import { escaped } from '../../../server/process/log.ts'
import {
  FLEET_HISTORY_MAX,
  REPAIR_AFTER_MS_MAX,
  REPAIR_AFTER_MS_MIN,
} from '../../../server/shardmaster/fleet/limits.ts'
import type { FleetAction, HistoryEntry } from '../../../server/shardmaster/fleet/step.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import {
  controllerText,
  historyKind,
  periodText,
  workLines,
} from '../../cluster-state/machine-text.ts'
import { CODE, microsOf, type Session, show, UsageError, wholeNumber } from '../session.ts'
import { managedFleet, showResult } from './fleet.ts'

export async function repairStatus(
  session: Session,
  flags: { readonly limit: string },
): Promise<number> {
  const limit = Math.min(wholeNumber(flags.limit, '--limit'), FLEET_HISTORY_MAX)
  const fleet = await managedFleet(session, { historyLimit: limit })
  const { repairAfterMs, pausedBy, standstill, work, history } = fleet
  const lines = [controllerText(fleet), ...workLines(fleet)].map(escaped)
  const status = { repairAfterMs, pausedBy, standstill, work, history }
  show(session, status, [...lines, ...historyLines(history)].join('\n'))
  return CODE.ok
}

const HEAD = ['DECIDED', 'INSTANCE', 'STEP', 'BY', 'REASON']

/** A blank line and the table of the entries; nothing if there are none. */
export function historyLines(history: readonly HistoryEntry[]): readonly string[] {
  const rows = history.map(entry => {
    const { at, slot, actor, reason } = entry
    return [new Date(at).toISOString(), `0/${slot}`, historyKind(entry), actor, reason].map(escaped)
  })
  return rows.length === 0 ? [] : ['', columns([HEAD, ...rows])]
}

export async function repairAfter(session: Session, duration: string): Promise<number> {
  const ms = periodIn(duration, 'DURATION', REPAIR_AFTER_MS_MIN, REPAIR_AFTER_MS_MAX)
  return steer(session, { op: 'repairAfter', ms })
}

export async function steer(session: Session, action: FleetAction): Promise<number> {
  await managedFleet(session)
  showResult(session, await session.shardmasters.changeMachines(action))
  return CODE.ok
}

/** Parses a duration to whole ms. A bare number means seconds. */
export function periodIn(text: string, what: string, msMin: number, msMax: number): number {
  const ms = Math.round(microsOf(text, SECOND, `${what} must be seconds`) / 1e3)
  if (ms >= msMin && ms <= msMax) return ms
  const range = `from ${periodText(msMin)} to ${periodText(msMax)}`
  throw new UsageError(`${what} must be ${range}, not "${text}"`)
}
