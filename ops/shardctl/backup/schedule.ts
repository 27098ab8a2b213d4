// `shardctl backup schedule`: shows, sets, pauses, resumes or removes the backup that the cluster
// runs by itself. No message quotes the argument, which may have a secret in it.

import { RULES } from '../../../server/base/rules.ts'
import { escaped } from '../../../server/process/log.ts'
import { poll } from '../../../server/process/poll.ts'
import {
  type BackupSchedule,
  BUCKET_URL,
  SCHEDULED_JOB,
} from '../../../server/shardmaster/fleet/backup-schedule.ts'
import { NO_SCHEDULE_YET, NOT_SCHEDULED } from '../../../server/shardmaster/fleet/limits.ts'
import type { BackupAction } from '../../../server/shardmaster/fleet/step.ts'
import type { FleetView } from '../../../server/shardmaster/fleet/view.ts'
import {
  type ScheduleStatus,
  scheduleStatus,
  settingsText,
  stateText,
  unfitTexts,
} from '../../cluster-state/backup-schedule.ts'
import { mixedKeysWarning } from '../../procedures/backup/encryption/keys.ts'
import { rateOf } from '../../procedures/backup/rate-limit.ts'
import { checkedUrl, isBucketUrl } from '../../procedures/backup/s3/address.ts'
import { storedKeep } from '../../procedures/backup/settings.ts'
import { conflict, managedFleet } from '../machines/fleet.ts'
import { CODE, type Session, sayFailure, show, UsageError } from '../session.ts'
import { type BackupFlags, givenRecipients, keepMsIn, msOf } from './backup.ts'
import { jobOf } from './report.ts'
import { sayWarning } from './source.ts'

const VERBS = new Map<string | undefined, BackupAction>([
  ['pause', { op: 'pauseBackups', isPaused: true }],
  ['resume', { op: 'pauseBackups', isPaused: false }],
  ['remove', { op: 'scheduleBackups', schedule: null, isRestored: false }],
])
const DEFAULTS = { cutEveryMs: 5_000, fullEveryMs: 86_400_000, alertAfterMs: 900_000 } as const
/** For the machines' attempts at the bucket, and the first cut of a small cluster. */
const WAIT_MS = 45_000
const POLL_MS = 500

export async function schedule(
  session: Session,
  target: string | undefined,
  flags: BackupFlags & { readonly yes: true | undefined },
): Promise<number> {
  const verb = VERBS.get(target)
  const changes = await changesIn(verb ? undefined : target, flags)
  const hasChanges = Object.keys(changes).length > 0
  if (verb && hasChanges) throw new UsageError(`backup schedule ${target} takes no settings`)
  const keysWarning = mixedKeysWarning(changes.recipients ?? [])
  if (keysWarning !== null) sayWarning(session, keysWarning)
  const fleet = await managedFleet(session, { instead: 'backup --follow' })
  if (!verb && !hasChanges) return showStatus(session, scheduleStatus(fleet))
  if (!flags.yes && keepsLess(fleet.backup?.schedule, changes)) {
    throw new UsageError(
      `--keep ${flags.keep} deletes the older backups at once: add --yes if that is meant. Nothing was changed`,
    )
  }
  const action = verb ?? {
    op: 'scheduleBackups',
    schedule: changed(fleet.backup?.schedule, changes),
    isRestored: false,
  }
  await session.shardmasters.changeMachines(action).catch(error => {
    // Release 0.6.0 takes the action for a mistake.
    throw error.code === 'bad-request' && !takesSchedules(fleet) ? conflict(NO_SCHEDULE_YET) : error
  })
  session.hasChanged = true
  const read = async () => scheduleStatus(await session.shardmasters.machines(0))
  const status = await poll(read, isSettled, { intervalMs: POLL_MS, timeoutMs: WAIT_MS })
  if (status?.state !== 'failing' && status?.state !== 'placing') return showStatus(session, status)
  const before = scheduleStatus(fleet)
  if (status.state === 'failing' && isWorkingElsewhere(before, changes.url, status))
    return putBack(session, before, status)
  const detail = `the schedule is set and the cluster keeps trying, but the backups ${stateText(status)}`
  sayFailure({ code: 'not-backed-up', outcome: 'unknown', detail }, session.isJson)
  return status.state === 'failing' ? CODE.refused : CODE.unavailable
}

/** A schedule without `keepMs` has its folder's, which may be any. 0 is forever. */
function keepsLess(
  before: BackupSchedule | undefined,
  { url, keepMs }: Partial<BackupSchedule>,
): boolean {
  if (before === undefined || !keepMs || (url ?? before.url) !== before.url) return false
  return keepMs < (before.keepMs || Number.POSITIVE_INFINITY)
}

/** Whether the backups had not failed until this command gave them the address that they have now. */
function isWorkingElsewhere(
  before: ScheduleStatus | null,
  url: string | undefined,
  now: ScheduleStatus,
): before is ScheduleStatus {
  const wasWorking = before !== null && before.state !== 'failing'
  return wasWorking && now.schedule.url === url && before.schedule.url !== url
}

/** A typo in an address must not end the backups. */
async function putBack(
  session: Session,
  { schedule }: ScheduleStatus,
  failed: ScheduleStatus,
): Promise<number> {
  await session.shardmasters.changeMachines({ op: 'scheduleBackups', schedule, isRestored: false })
  const detail = `the backups ${stateText(failed)}; so they go to ${schedule.url} again, as before`
  sayFailure({ code: 'not-backed-up', outcome: 'not_applied', detail }, session.isJson)
  return CODE.refused
}

function takesSchedules({ machines }: FleetView): boolean {
  const replicas = machines.flatMap(({ last }) => last?.replicas ?? [])
  return replicas.some(({ observed }) => RULES[observed?.clusterVersion ?? 0]?.schedulesBackups)
}

/** A backup that fails may yet move to another machine, unless that has failed too. */
function isSettled(status: ScheduleStatus | null): boolean {
  if (status === null || status.state === 'paused') return true
  if (status.isChecking) return false
  return status.state === 'running' || (status.state === 'failing' && !status.hasSpare)
}

async function changesIn(
  target: string | undefined,
  flags: BackupFlags,
): Promise<Partial<BackupSchedule>> {
  const { every, fullEvery, keep, rate, alertAfter } = flags
  const recipients = await givenRecipients(flags)
  return {
    ...(target !== undefined && { url: bucketUrlOf(target) }),
    ...(every !== undefined && { cutEveryMs: Math.ceil(msOf(every, '--every')) }),
    ...(fullEvery !== undefined && { fullEveryMs: Math.ceil(msOf(fullEvery, '--full-every')) }),
    ...(keep !== undefined && { keepMs: storedKeep(keepMsIn(keep)) ?? 0 }),
    ...(rate !== undefined && { bytesPerSecond: Math.ceil(rateOf(rate)) }),
    ...(alertAfter !== undefined && {
      alertAfterMs: jobOf({ job: SCHEDULED_JOB, alertAfter }).alertAfterMs,
    }),
    ...(recipients && { recipients: recipients.map(key => key.toLowerCase()) }),
  }
}

function bucketUrlOf(text: string): string {
  if (!isBucketUrl(text)) {
    throw new UsageError(
      'expected s3://BUCKET/PATH, pause, resume or remove. The backup moves between machines, so it cannot write to a folder: use backup --follow for that',
    )
  }
  const url = checkedUrl(text)
  if (BUCKET_URL.test(url)) return url
  throw new UsageError(
    "the path must have no @: credentials go into each machine's variables, such as AWS_ACCESS_KEY_ID",
  )
}

/** What is not given stays as it was, so that no change ends the encryption or shortens --keep. */
function changed(
  before: BackupSchedule | undefined,
  changes: Partial<BackupSchedule>,
): BackupSchedule {
  const { url, ...settings } = { ...DEFAULTS, ...before, ...changes }
  if (url === undefined) throw new UsageError(NOT_SCHEDULED)
  if (changes.alertAfterMs && changes.alertAfterMs <= settings.cutEveryMs)
    throw new UsageError('--alert-after must be longer than --every, or every cut is overdue')
  if (changes.alertAfterMs !== undefined || settings.alertAfterMs === 0) return { url, ...settings }
  // As under --follow, the deadline allows two missed cuts.
  const alertAfterMs = Math.max(settings.alertAfterMs, 3 * settings.cutEveryMs)
  return { url, ...settings, alertAfterMs }
}

function showStatus(session: Session, status: ScheduleStatus | null): number {
  const lines = status === null ? ['no backups are scheduled'] : linesOf(status)
  show(session, status ?? { schedule: null }, lines.map(escaped).join('\n'))
  return CODE.ok
}

function linesOf(status: ScheduleStatus): readonly string[] {
  const { schedule, state } = status
  const hint = state === 'paused' ? ': shardctl backup schedule resume ends that' : ''
  return [
    `the backups to ${schedule.url} ${stateText(status)}${hint}`,
    settingsText(schedule),
    ...unfitTexts(status),
  ]
}
