// Alerts about backups and restores. A shardmaster that is behind has old values, so each takes the best of them.

import type { Alert } from './alert.ts'

export const BACKUP_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassBackupOverdue',
    expr: 'min by (cluster) (shardglass_backup_age_seconds >= 0) > max by (cluster) (shardglass_backup_alert_after_seconds > 0)',
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    summary: 'The last backup is {{ $value | humanizeDuration }} old',
    description:
      'Backups were made and have stopped. Clients are not affected, but newer writes cannot be restored.',
    action: 'Check the job that makes them.',
    panel: ['storage', 'Age of the last backup'],
  },
  {
    name: 'ShardglassRestoreUnfinished',
    expr: 'min by (cluster) (shardglass_restore_in_progress) == 1',
    forSeconds: 1_800,
    findingSeconds: 0,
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
