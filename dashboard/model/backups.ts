// The last backup as the shardmasters report it, and what the overview says about backups and restores.

import type { Seen } from './alarms.ts'
import type { ClusterView } from './cluster-reader.ts'
import type { Finding } from './health.ts'

export type LastBackup = { readonly at: number; readonly alertAfterMs: number }

/** A shardmaster that is behind reports an older one. */
export function lastBackupOf(scrapes: readonly Seen[]): LastBackup | null {
  const reported = scrapes.flatMap(({ at, scrape: { signs } }) => {
    const age = signs.get('backupAge') ?? -1
    const alertAfterMs = 1000 * (signs.get('backupAlertAfter') ?? 0)
    return age < 0 ? [] : { at: Math.round(at - 1000 * age), alertAfterMs }
  })
  return reported.sort((one, other) => other.at - one.at)[0] ?? null
}

export function backupFindings(
  view: Pick<ClusterView, 'config' | 'at'>,
  last: LastBackup | null,
): readonly Finding[] {
  if (view.config?.restore?.phase === 'loading') {
    const text = 'A backup is being restored, and clients are refused until that has finished.'
    return [{ level: 'bad', text, href: '/runbook#shardglassrestoreunfinished' }]
  }
  if (last === null || last.alertAfterMs === 0 || view.at - last.at <= last.alertAfterMs) return []
  const text = 'The next backup is overdue: check the job that makes them.'
  return [{ level: 'warn', text, href: '/runbook#shardglassbackupoverdue' }]
}
