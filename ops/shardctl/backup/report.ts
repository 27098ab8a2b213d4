// Tells the shardmasters about finished backups, for the alert on their age. A report that fails
// does not fail the backup, and a slow one does not delay the next cut.

import { durationOf } from '../../../server/base/duration.ts'
import { invocation } from '../../../server/process/invocation.ts'
import {
  type BackupSchedule,
  SCHEDULED_JOB,
} from '../../../server/shardmaster/fleet/backup-schedule.ts'
import {
  type BackupExtent,
  type BackupJob,
  JOB_NAME,
  JOB_NAME_RULE,
} from '../../../server/shardmaster/last-backup.ts'
import { nodeViews } from '../../cluster-state/cluster-view.ts'
import { backupPlanOf, lastBackupOf } from '../../cluster-state/last-backup.ts'
import type { SavedJob } from '../../procedures/backup/frames.ts'
import { AdminCalls, jsonPost } from '../../procedures/restore/admin-calls.ts'
import { type Session, sayFailure, UsageError } from '../session.ts'

export type JobFlags = {
  readonly job?: string
  readonly alertAfter?: string
  /** False with `--no-record`. */
  readonly record?: boolean
  readonly follow?: string
  readonly every?: string
}

/** A backup job and its deadline (0 for none). */
type Job = { readonly job: string; readonly alertAfterMs: number }

const SCHEDULED_DEADLINE_MS = 26 * 3_600_000
const FOLLOW_DEADLINE_MS = 15 * 60_000

type Details = { readonly extent?: BackupExtent | null; readonly isHousekeepingFailing?: boolean }

/** Finds what the job holds now; null if unknown. */
export type MeasureExtent = () => Promise<BackupExtent | null>

export class BackupReporter {
  private readonly session: Session
  private readonly flags: JobFlags
  private job: Job | null
  private recorded: readonly BackupJob[] = []
  private readonly ownSchedule: BackupSchedule | undefined
  private schedule: BackupSchedule | undefined
  private readonly calls: AdminCalls
  private pending: Promise<void> | null = null
  /** A backup that finished while a report was in flight. */
  private next: MeasureExtent | null = null
  private isHousekeepingFailing = false
  private isFailing = false

  /** `ownSchedule` is given by the backup that the cluster runs. */
  constructor(session: Session, flags: JobFlags, ownSchedule?: BackupSchedule) {
    if (flags.record === false && (flags.job ?? flags.alertAfter) !== undefined) {
      throw new UsageError(
        'with --no-record, give --job and --alert-after to backup record instead',
      )
    }
    this.session = session
    this.flags = flags
    this.ownSchedule = ownSchedule
    this.job = flags.record === false ? null : jobOf(flags)
    this.calls = new AdminCalls(session)
  }

  /**
   * The deadlines and the schedule that a restore brings back, with this job's. Call it before a
   * backup. If no shardmaster responds, they are the last ones known.
   */
  async savedJobs(signal: AbortSignal): Promise<readonly SavedJob[]> {
    const views = await shardmasterViews(this.session, signal).catch(() => null)
    if (views !== null) {
      this.recorded = lastBackupOf(views)?.jobs ?? []
      this.schedule = backupPlanOf(views)?.schedule
    }
    this.job &&= withEarlierDeadline(this.job, this.flags, this.recorded)
    const deadlines = new Map(this.recorded.map(({ name, alertAfterMs }) => [name, alertAfterMs]))
    if (this.job !== null) deadlines.set(this.job.job, this.job.alertAfterMs)
    const jobs = [...deadlines]
      .map(([name, alertAfterMs]) => ({ name, alertAfterMs }))
      .filter(({ alertAfterMs }) => alertAfterMs > 0)
    const schedule = this.ownSchedule ?? this.schedule
    if (schedule === undefined) return jobs
    const scheduled = { name: SCHEDULED_JOB, alertAfterMs: schedule.alertAfterMs, schedule }
    return [...jobs.filter(({ name }) => name !== SCHEDULED_JOB), scheduled]
  }

  report(measure: MeasureExtent, isHousekeepingFailing: boolean): void {
    this.isHousekeepingFailing = isHousekeepingFailing
    this.next = measure
    if (this.job !== null) this.pending ??= this.send(this.job)
  }

  /** Waits for the report in flight, if any. */
  async close(): Promise<void> {
    await this.pending
    await this.calls.close()
  }

  private async send(job: Job): Promise<void> {
    try {
      while (this.next !== null) {
        const measure = this.next
        this.next = null
        await recordBackup(this.session, this.calls, job, {
          extent: await measure(),
          isHousekeepingFailing: this.isHousekeepingFailing,
        })
      }
      this.isFailing = false
    } catch (error) {
      const cause = error instanceof Error ? error.message : String(error)
      const detail = `the backup is complete, but the cluster has not recorded it: ${cause}`
      const failure = { code: 'not-recorded', detail, outcome: 'unknown' } as const
      if (!this.isFailing) sayFailure(failure, this.session.isJson)
      this.isFailing = true
    }
    this.pending = null
  }
}

/**
 * Derives the job's name and deadline from the flags. A backup typed at a terminal is not expected
 * to be repeated, so by default it gets no deadline.
 */
export function jobOf(flags: JobFlags, isAtTerminal = invocation().stdin.isTTY === true): Job {
  const isFollowing = flags.follow !== undefined
  const { job = isFollowing ? 'follow' : isAtTerminal ? 'manual' : 'scheduled' } = flags
  const deadlineMs =
    flags.alertAfter === undefined ? defaultDeadlineMs(flags) : alertAfterMsOf(flags.alertAfter)
  const hasDeadline = job !== 'manual' || flags.alertAfter !== undefined
  return { job: jobName(job), alertAfterMs: hasDeadline ? deadlineMs : 0 }
}

/** Only `--alert-after` makes a job's deadline later, or `--every` if the job could not meet it. */
export function withEarlierDeadline(job: Job, flags: JobFlags, recorded: readonly SavedJob[]): Job {
  const earlierMs = recorded.find(({ name }) => name === job.job)?.alertAfterMs ?? 0
  if (flags.alertAfter !== undefined || earlierMs === 0) return job
  const keptMs = Math.max(earlierMs, threeCutsMs(flags))
  return job.alertAfterMs > 0 && job.alertAfterMs < keptMs ? job : { ...job, alertAfterMs: keptMs }
}

function defaultDeadlineMs(flags: JobFlags): number {
  if (flags.follow === undefined) return SCHEDULED_DEADLINE_MS
  return Math.max(FOLLOW_DEADLINE_MS, threeCutsMs(flags))
}

/** A deadline allows two missed cuts, however far apart they are. 0 without `--every`. */
function threeCutsMs({ every = '0s' }: JobFlags): number {
  return 3 * Math.round((durationOf(every) ?? 0) / 1000)
}

/** The jobs that the shardmasters know. */
export async function recordedJobs(
  session: Pick<Session, 'shardmasters' | 'token'>,
): Promise<readonly BackupJob[]> {
  return lastBackupOf(await shardmasterViews(session))?.jobs ?? []
}

async function shardmasterViews(
  { shardmasters, token }: Pick<Session, 'shardmasters' | 'token'>,
  signal?: AbortSignal,
): ReturnType<typeof nodeViews> {
  const { 0: urls = [] } = await shardmasters.members(signal && { signal })
  const views = await nodeViews(urls.filter(Boolean), token)
  if (views.every(({ status }) => status === null)) throw new Error('no shardmaster responds')
  return views
}

export function jobName(text: string): string {
  if (JOB_NAME.test(text)) return text
  throw new UsageError(`the name of a job must be ${JOB_NAME_RULE}, not "${text}"`)
}

/** Reports a backup to the shardmasters. */
export async function recordBackup(
  session: Pick<Session, 'shardmasters'>,
  calls: AdminCalls,
  { job, alertAfterMs }: Job,
  { extent = null, isHousekeepingFailing = false }: Details = {},
): Promise<void> {
  const { 0: urls = [] } = await session.shardmasters.members()
  const report = {
    job,
    alertAfterMs,
    ...(extent && { extent }),
    ...(isHousekeepingFailing && { isHousekeepingFailing }),
  }
  await calls.post(urls, () => jsonPost('/v1/backup-jobs', report))
}

function alertAfterMsOf(text: string): number {
  const ms = Math.round((durationOf(text) ?? 0) / 1000)
  if (text === 'never' || (ms > 0 && Number.isSafeInteger(ms))) return ms
  throw new UsageError(`--alert-after must be never, or a duration such as 8d, not "${text}"`)
}
