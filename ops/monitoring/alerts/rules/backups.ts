// Alerts on backups and restores. A lagging shardmaster has stale values, so each rule takes the
// best value among the shardmasters.

import { SCHEDULED_JOB } from '../../../../server/shardmaster/fleet/backup-schedule.ts'
import type { Alert } from '../alert.ts'
import { REPLICA_LABELS } from '../recording-rules.ts'

const JOB_OVERDUE =
  'min by (cluster, backup_job) (shardglass_backup_job_age_seconds) > max by (cluster, backup_job) (shardglass_backup_job_alert_after_seconds > 0)'
const HAS_KEYS = `shardglass_keys > 0 and on (${REPLICA_LABELS}) shardglass_paxos_is_leader == 1`
const NEVER_MADE = `min by (cluster) (shardglass_backup_missing_seconds) > 86400 and on (cluster) (${HAS_KEYS})`

export const BACKUP_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassBackupOverdue',
    expr: `(${JOB_OVERDUE}) or (${NEVER_MADE})`,
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    summary: 'No {{ $labels.backup_job }} backup has been made for {{ $value | humanizeDuration }}',
    description:
      'A job has stopped, or the cluster has keys and never had a backup. Clients are not affected, but newer writes cannot be restored.',
    action:
      'Start the job, or run shardctl backup retire {{ $labels.backup_job }} if it was stopped on purpose.',
    explain: evidence =>
      evidence.series.labels.backup_job !== undefined
        ? explainJob(evidence.series.labels.backup_job)
        : {
            text: evidence.render(
              'The cluster has had no backup for {{ $value | humanizeDuration }}.',
            ),
            action: 'Run shardctl backup schedule s3://BUCKET/PATH.',
          },
    panel: ['storage', 'Age of the last backup'],
  },
  {
    name: 'ShardglassBackupHousekeepingFailing',
    expr: 'min by (cluster, backup_job) (shardglass_backup_job_housekeeping_failing) == 1',
    forSeconds: 1_800,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    summary: 'Backup job {{ $labels.backup_job }} cannot delete old chains or begin a new one',
    description: 'Its cuts continue and can be restored, but its folder or bucket keeps growing.',
    action:
      "The job's output has the cause. If deletes are denied on purpose, run it with --keep forever.",
    panel: ['storage', 'Age of the last backup'],
  },
  {
    name: 'ShardglassRestoreUnfinished',
    expr: 'min by (cluster) (shardglass_restore_in_progress) == 1',
    forSeconds: 1_800,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'warning',
    summary: 'A restore has not finished, so all clients are refused',
    description:
      'It began over 30 minutes ago. The cluster refuses all clients until the restore is finished or abandoned.',
    action: 'Wait if it is running; otherwise run it again, or run shardctl restore --abandon.',
    pendingLevel: 'bad',
    panel: ['storage', 'Restore in progress'],
  },
]

function explainJob(job: string): { readonly action?: string } {
  return job === SCHEDULED_JOB ? { action: 'Run shardctl backup schedule for the cause.' } : {}
}
