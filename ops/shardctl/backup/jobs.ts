// `shardctl backup record`, `jobs` and `retire`: the deadlines by which the cluster expects each
// job's next backup.

import { columns } from '../../cluster-state/cluster-view.ts'
import { bytesText, durationText } from '../../cluster-state/format.ts'
import { isoOf } from '../../procedures/backup/snapshot.ts'
import { AdminCalls } from '../../procedures/restore/admin-calls.ts'
import { retireJob } from '../../procedures/restore/job-retirement.ts'
import { CODE, type Session, show } from '../session.ts'
import {
  type JobFlags,
  jobName,
  jobOf,
  recordBackup,
  recordedJobs,
  withEarlierDeadline,
} from './report.ts'

export async function record(session: Session, flags: JobFlags): Promise<number> {
  const job = withEarlierDeadline(jobOf(flags), flags, await recordedJobs(session))
  const calls = new AdminCalls(session)
  await recordBackup(session, calls, job).finally(() => calls.close())
  const { alertAfterMs } = job
  const due =
    alertAfterMs === 0 ? 'no deadline' : `the next is due within ${spanText(alertAfterMs)}`
  show(session, { job: job.job, alertAfterMs }, `recorded a backup of job ${job.job}; ${due}`)
  return CODE.ok
}

export async function retire(session: Session, name: string): Promise<number> {
  const job = jobName(name)
  await retireJob(session, job)
  show(session, { job, retired: true }, `retired job ${job}; it returns if it makes another backup`)
  return CODE.ok
}

export async function list(session: Session): Promise<number> {
  const recorded = await recordedJobs(session)
  const nowMs = Date.now()
  const jobs = recorded.map(
    ({ name, at, alertAfterMs, extent, isHousekeepingFailing = false }) => ({
      name,
      at: isoOf(at),
      alertAfterMs,
      isOverdue: alertAfterMs > 0 && nowMs > at + alertAfterMs,
      isHousekeepingFailing,
      bytes: extent?.bytes ?? null,
      restorable: extent === undefined ? null : { from: isoOf(extent.from), to: isoOf(extent.to) },
    }),
  )
  const rows = jobs.map(
    ({ name, at, alertAfterMs, isOverdue, isHousekeepingFailing, bytes, restorable }) => [
      name,
      at,
      bytes === null ? '-' : bytesText(bytes),
      restorable === null ? '-' : [...new Set([restorable.from, restorable.to])].join(' to '),
      alertAfterMs === 0 ? 'never' : spanText(alertAfterMs),
      isOverdue ? 'overdue' : isHousekeepingFailing ? 'housekeeping fails' : 'ok',
    ],
  )
  const table = columns([
    ['JOB', 'LAST BACKUP', 'SIZE', 'RESTORE POINTS', 'ALERT AFTER', 'STATE'],
    ...rows,
  ])
  show(session, { jobs }, jobs.length === 0 ? 'no backup job is recorded' : table)
  return CODE.ok
}

function spanText(ms: number): string {
  return durationText(1000 * ms)
}
