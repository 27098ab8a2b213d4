// Brings back the deadlines of a backup's jobs, so that a job which the disaster has stopped raises
// its alert. The restore counts as each job's last backup: the cluster has no other data yet.

import { escaped } from '../../../server/process/log.ts'
import type { SavedJob } from '../../procedures/backup/frames.ts'
import { AdminCalls } from '../../procedures/restore/admin-calls.ts'
import { recordBackup, recordedJobs } from '../backup/report.ts'
import { sayWarning } from '../backup/source.ts'
import type { Session } from '../session.ts'

/**
 * Resolves to the names of the jobs that it has added. One that has already reported to this cluster
 * keeps its record. A failure is only a warning, because the data is restored.
 */
export async function restoreJobs(
  session: Session,
  all: readonly SavedJob[],
): Promise<readonly string[]> {
  const saved = all.filter(({ schedule }) => schedule === undefined)
  if (saved.length === 0) return []
  const added: string[] = []
  const calls = new AdminCalls(session)
  try {
    const known = new Set((await recordedJobs(session)).map(({ name }) => name))
    for (const { name: job, alertAfterMs } of saved.filter(({ name }) => !known.has(name))) {
      await recordBackup(session, calls, { job, alertAfterMs })
      added.push(job)
    }
  } catch (error) {
    const cause = error instanceof Error ? error.message : String(error)
    sayWarning(session, `not all backup jobs are restored (${cause}): see shardctl backup jobs`)
  } finally {
    await calls.close()
  }
  return added
}

/**
 * Resolves to what has become of the backup's schedule; null if it has none. It stays paused and
 * has no deadline, since this cluster may be a copy beside the original.
 */
export async function restoreSchedule(
  session: Session,
  saved: readonly SavedJob[],
): Promise<string | null> {
  const schedule = saved.find(job => job.schedule)?.schedule
  if (schedule === undefined) return null
  try {
    const action = { op: 'scheduleBackups', schedule, isRestored: true } as const
    return (await session.shardmasters.changeMachines(action)).effects.join('; ')
  } catch (error) {
    const cause = error instanceof Error ? error.message : String(error)
    sayWarning(session, `the schedule of backups to ${schedule.url} is not restored: ${cause}`)
    return null
  }
}

export function jobsText(names: readonly string[]): string {
  if (names.length === 0) return ''
  return `\nthe cluster expects backups of ${escaped(names.join(', '))}: start each job, or run shardctl backup retire JOB`
}
