// What `shardctl`, the health check and the dashboard say about the scheduled backup.

import { periodText } from '../../server/base/duration.ts'
import {
  type BackupPlan,
  type BackupSchedule,
  type BackupStanding,
  standingOn,
} from '../../server/shardmaster/fleet/backup-schedule.ts'
import { type FleetView, isSilent } from '../../server/shardmaster/fleet/view.ts'
import { bytesText, plural } from './format.ts'

export type ScheduleStatus = BackupPlan & {
  /** `placing`: it has no machine that responds and has tried the bucket. */
  readonly state: 'paused' | 'placing' | 'starting' | 'running' | 'failing'
  /** The name of its machine. */
  readonly machine: string | null
  /** Why it is failing. */
  readonly problem: string | null
  /** The other machines that cannot take over, by cause. */
  readonly unfit: readonly { readonly machines: readonly string[]; readonly problem: string }[]
  /** Another machine could take over. */
  readonly hasSpare: boolean
  /** Some machine has yet to try the bucket. */
  readonly isChecking: boolean
}

const STATES: Readonly<Record<BackupStanding['state'], ScheduleStatus['state']>> = {
  checking: 'placing',
  ready: 'placing',
  starting: 'starting',
  running: 'running',
  stalled: 'failing',
  failed: 'failing',
}
const NAMES_LISTED = 5

/** Null if no backups are scheduled. */
export function scheduleStatus(fleet: FleetView | null): ScheduleStatus | null {
  const plan = fleet?.backup
  if (!fleet || plan === undefined) return null
  const asked = plan.pausedBy === null ? fleet.machines : []
  const standings = asked
    .filter(machine => machine.state !== 'retired' && !isSilent(machine))
    .map(({ id, name, last }) => ({ id, name, ...standingOn(plan, last) }))
  const host = standings.find(({ id }) => id === fleet.backupHost)
  const failed = standings.filter(one => one !== host && one.problem !== undefined)
  const unfit = [...Map.groupBy(failed, ({ problem }) => problem ?? '')].map(([problem, all]) => ({
    machines: all.map(({ name }) => name),
    problem,
  }))
  return {
    ...plan,
    state: plan.pausedBy === null ? STATES[host?.state ?? 'checking'] : 'paused',
    machine: host?.name ?? null,
    problem: host?.problem ?? null,
    unfit,
    hasSpare: standings.some(one => one !== host && one.state === 'ready'),
    isChecking: standings.some(({ state = 'checking' }) => state === 'checking'),
  }
}

/** A sentence without its subject, such as `run on m2`. */
export function stateText({ state, pausedBy, machine, problem }: ScheduleStatus): string {
  const texts = {
    paused: `are paused by ${pausedBy}`,
    placing: 'are waiting for a machine',
    starting: `are starting on ${machine}, with a full backup`,
    running: `run on ${machine}`,
    failing: `fail on ${machine}: ${problem}`,
  }
  return texts[state]
}

/** One sentence for each cause. */
export function unfitTexts({ unfit }: ScheduleStatus): readonly string[] {
  return unfit.map(({ machines, problem }) => {
    const more = machines.length > NAMES_LISTED ? ` and ${machines.length - NAMES_LISTED} more` : ''
    return `${machines.slice(0, NAMES_LISTED).join(', ')}${more} cannot take over the backups: ${problem}`
  })
}

export function settingsText(schedule: BackupSchedule): string {
  const { cutEveryMs, fullEveryMs, alertAfterMs, keepMs, recipients, bytesPerSecond } = schedule
  const kept = keepMs === 0 ? 'kept forever' : `kept for ${periodText(keepMs ?? 0)}`
  const keys = recipients?.length
    ? `encrypted to ${plural(recipients.length, 'key')}`
    : 'not encrypted'
  return [
    `a cut every ${intervalText(cutEveryMs)}`,
    `a full backup every ${intervalText(fullEveryMs)}`,
    alertAfterMs === 0 ? 'never overdue' : `overdue after ${intervalText(alertAfterMs)}`,
    keepMs === undefined
      ? "kept as long as the folder's earlier backups (7 days if it had none)"
      : kept,
    recipients === undefined ? "not encrypted unless the folder's earlier backups are" : keys,
    ...(bytesPerSecond === undefined ? [] : [`at most ${bytesText(bytesPerSecond)}/s`]),
  ].join(', ')
}

function intervalText(ms: number): string {
  return ms % 1000 === 0 ? periodText(ms) : `${ms} ms`
}
