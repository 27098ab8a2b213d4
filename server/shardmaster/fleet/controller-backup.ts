// Keeps the scheduled backup on one machine where it works. It has no data, and two copies do no
// harm, since each writes a chain of its own. So it needs no fencing, and a silent machine is
// replaced long before `repair after`. But each move costs a full backup, so it never moves back.
//
// A standstill protects data and quorums, which the backup does not touch. It is then still placed,
// and leaves a machine on which it makes no cuts.

import { assert } from '../../base/assert.ts'
import { type BackupPlan, type BackupStanding, standingOn } from './backup-schedule.ts'
import type { Round } from './controller-round.ts'
import type { Machine } from './controller-survey.ts'
import { isAvailable } from './placement.ts'
import type { Purpose } from './step.ts'
import { MACHINE_SILENT_MS } from './view.ts'

/** `isVacant`: no machine will try again, so even one that has failed is better than none. */
type Cause = { readonly purpose: Purpose; readonly text: string; readonly isVacant: boolean }

/** How long its machine may be silent, µs. A restart of an agent is shorter. */
const SILENT_MICROS_MAX = 20_000_000

export function keepBackup(round: Round, isStill: boolean): void {
  const { backup: plan, backupHost } = round.inputs
  if (!plan || plan.pausedBy !== null) return
  const host = round.survey.machines.get(backupHost ?? '')
  const cause = whyNoCuts(round, plan, host) ?? (host && !isStill ? whyLeaving(host) : null)
  if (cause === null) return
  const target = targetFor(round, plan, cause, host)
  if (target === undefined) return
  assert(target !== host, 'the backup moves to another machine')
  assert(target.report?.backup !== undefined, "the backup's agent knows the schedule")
  const reason = `${cause.text}, so the backup starts on ${target.record.name}`
  round.take({ op: 'backUp', machine: target.record.id }, cause.purpose, reason)
}

function whyNoCuts(round: Round, plan: BackupPlan, host: Machine | undefined): Cause | null {
  if (host === undefined)
    return { purpose: 'follow', text: 'backups are scheduled', isVacant: true }
  const { id, name } = host.record
  if (host.report === null) {
    // Half of `repair after` leaves the other half for the first full backup.
    const patience = Math.min(SILENT_MICROS_MAX, round.repairAfter / 2)
    if (round.now - host.heardAt < Math.max(patience, MACHINE_SILENT_MS * 1000)) return null
    return { purpose: 'repair', text: `${name} is unreachable`, isVacant: true }
  }
  // An agent that has just got its orders has yet to report on them.
  const state = standingOn(plan, host.report)?.state ?? 'unknown'
  const isStuck = state === 'stalled' || state === 'unknown'
  const hasFailed = isStuck
    ? round.heldFor(`backup stalls ${id}`) >= round.repairAfter
    : state === 'failed'
  const text = `${name} makes no backups`
  return hasFailed ? { purpose: 'repair', text, isVacant: state === 'unknown' } : null
}

function whyLeaving({ record, isDrained }: Machine): Cause | null {
  const { name, state } = record
  if (state === 'decommissioning')
    return { purpose: 'decommission', text: `${name} is being decommissioned`, isVacant: false }
  return isDrained ? { purpose: 'follow', text: `${name} is drained`, isVacant: false } : null
}

/** Chooses a machine that reaches the bucket, with the fewest processes to share memory with. */
function targetFor(
  { survey }: Round,
  plan: BackupPlan,
  { isVacant }: Cause,
  host: Machine | undefined,
): Machine | undefined {
  const weight = ({ record, load }: Machine): number => load + record.services.length
  const others = [...survey.machines.values()]
    .filter(machine => machine !== host && isAvailable(machine))
    .sort((one, other) => weight(one) - weight(other))
  const firstIn = (...states: readonly BackupStanding['state'][]): Machine | undefined =>
    others.find(({ report }) => states.some(state => state === standingOn(plan, report)?.state))
  const ready = firstIn('running', 'starting', 'ready')
  if (ready !== undefined || !isVacant || firstIn('checking') !== undefined) return ready
  return firstIn('stalled', 'failed')
}
