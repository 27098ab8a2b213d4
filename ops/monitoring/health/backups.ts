// Adds what the agents say about the scheduled backup. The alert on overdue backups comes only after
// the job's deadline, and no metric has the cause.

import { SCHEDULED_JOB } from '../../../server/shardmaster/fleet/backup-schedule.ts'
import { type ScheduleStatus, stateText, unfitTexts } from '../../cluster-state/backup-schedule.ts'
import { type Finding, unknown, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'

const RETRY = 'Correct that, then run shardctl backup schedule resume to try again at once.'
const RESUME = `Run shardctl backup schedule resume, or remove if this cluster is not to make them.`

export function withSchedule(verdict: Verdict, status: ScheduleStatus | null): Verdict {
  if (status === null) return verdict
  const finding = (key: string, fields: Pick<Finding, 'level' | 'text' | 'action'>): Finding =>
    unknown({
      ...fields,
      key: `${SCHEDULED_JOB} backup ${key}`,
      condition: 'ScheduledBackup',
      since: verdict.at,
      runbook: '/runbook#shardglassbackupoverdue',
    })
  const text = `The backups to ${status.schedule.url} ${stateText(status)}.`
  const added = unfitTexts(status)
    .filter((_, index) => status.unfit[index]?.problem !== status.problem)
    .map(one => finding(one, { level: 'note', text: `${one}.`, action: RETRY }))
  if (status.state === 'failing')
    added.unshift(finding('fails', { level: 'warn', text, action: RETRY }))
  if (status.state === 'paused')
    added.unshift(finding('is paused', { level: 'note', text, action: RESUME }))
  return verdictOf(verdict.at, [...verdict.findings, ...verdict.notes, ...added], verdict.headline)
}
