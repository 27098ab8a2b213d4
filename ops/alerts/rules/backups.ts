// Alerts on backups and restores. A lagging shardmaster has stale values, so each rule takes the
// best value among the shardmasters.

import type { Alert } from '../alert.ts'

const JOB_OVERDUE =
  'min by (cluster, backup_job) (shardglass_backup_job_age_seconds) > max by (cluster, backup_job) (shardglass_backup_job_alert_after_seconds > 0)'
/** A fallback for shardmasters of older releases, which have no backup jobs. */
const LAST_OVERDUE =
  'min by (cluster) (shardglass_backup_age_seconds >= 0) > max by (cluster) (shardglass_backup_alert_after_seconds > 0)'

export const BACKUP_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassBackupOverdue',
    expr: `(${JOB_OVERDUE}) or ((${LAST_OVERDUE}) unless on (cluster) shardglass_backup_job_age_seconds)`,
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    summary: 'The last {{ $labels.backup_job }} backup is {{ $value | humanizeDuration }} old',
    description:
      'This job made backups and has stopped. Clients are not affected, but newer writes cannot be restored from its backups.',
    action:
      'Check the job, or run shardctl backup retire {{ $labels.backup_job }} if it was stopped on purpose.',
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
