// The continuous backup as the cluster runs it (ops/start-backup.ts): that of `backup --follow`,
// with a schedule for its flags and a log for its output.

import type { Log } from '../../../server/process/log.ts'
import {
  type BackupSchedule,
  SCHEDULED_JOB,
} from '../../../server/shardmaster/fleet/backup-schedule.ts'
import type { BackupAnswer } from '../../machine/agent/backup-runner.ts'
import { backUpContinuously } from '../../procedures/backup/continuous.ts'
import { checkedRecipients } from '../../procedures/backup/encryption/keys.ts'
import { FolderExtent } from '../../procedures/backup/extent.ts'
import { checkedUrl } from '../../procedures/backup/s3/address.ts'
import { keepMsOf, settingsForFolder } from '../../procedures/backup/settings.ts'
import { isoOf } from '../../procedures/backup/snapshot.ts'
import { storageOf } from '../../procedures/backup/storage/location.ts'
import type { Session } from '../session.ts'
import { openSource } from './cluster.ts'
import { BackupReporter } from './report.ts'
import { ServiceState } from './service-state.ts'

type Supervisor = {
  readonly log: Log
  readonly onState: (state: BackupAnswer) => void
  /** When aborted, the backup makes one more cut and then ends. */
  readonly finishing: AbortSignal
}

/** Shorter than the wait of `shardctl backup schedule`, which names the cause. */
const CHECK_MS = 20_000

/** Rejects with the cause unless this machine can list the schedule's folder. Writes nothing. */
export async function checkBucket(schedule: BackupSchedule, stopping: AbortSignal): Promise<void> {
  const url = checkedUrl(schedule.url)
  await checkedRecipients(schedule.recipients ?? [], 'the schedule')
  const overdue = AbortSignal.timeout(CHECK_MS)
  let cause = `cannot read ${url}: no response within ${CHECK_MS / 1000} s`
  const onWarning = (text: string): void => {
    cause = text
  }
  await storageOf(url)
    .prepareWrites(`${url}/`, { signal: AbortSignal.any([overdue, stopping]), onWarning })
    .catch(error => Promise.reject(overdue.aborted ? new Error(cause) : error))
}

/** Resolves after the last cut. Rejects if no chain can be written. */
export async function backUpAsScheduled(
  session: Session,
  schedule: BackupSchedule,
  { onState, ...supervisor }: Supervisor,
): Promise<void> {
  const state = new ServiceState(onState)
  await backUp(session, schedule, { ...supervisor, state }).finally(() => state.stop())
}

async function backUp(
  session: Session,
  schedule: BackupSchedule,
  { log, state, finishing }: Omit<Supervisor, 'onState'> & { readonly state: ServiceState },
): Promise<void> {
  const { cutEveryMs, fullEveryMs, alertAfterMs, bytesPerSecond } = schedule
  const folder = checkedUrl(schedule.url)
  const onWarning = (text: string): void => log('warn', text)
  // The end of the process bounds the last cut.
  const { signal } = new AbortController()
  let obstacle: string | null = null
  const onObstacle = ({ message: problem }: Error): void => {
    if (problem !== obstacle) log('warn', 'the backup stalls: retrying', { problem })
    obstacle = problem
    state.onObstacle(problem)
  }
  await storageOf(folder).prepareWrites(`${folder}/`, { signal, onWarning, onObstacle })
  const given = { keepMs: keepMsOf(schedule), recipients: schedule.recipients }
  const settings = await settingsForFolder(folder, given)
  const alertAfter = alertAfterMs === 0 ? 'never' : `${alertAfterMs}ms`
  const reporter = new BackupReporter(session, { job: SCHEDULED_JOB, alertAfter }, schedule)
  const { source, close } = openSource(session, onWarning)
  const extent = new FolderExtent(folder)
  await backUpContinuously({
    ...source,
    ...settings,
    folder,
    cutEveryMs,
    fullEveryMs,
    finishing,
    signal,
    scanBytesPerSecond: bytesPerSecond ?? Number.POSITIVE_INFINITY,
    allowsLost: false,
    savedJobs: signal => reporter.savedJobs(signal),
    onScan: () => {},
    onFile(file, isHousekeepingFailing) {
      const { isFull, cut, written } = file
      extent.add(file)
      reporter.report(() => extent.measure(), isHousekeepingFailing)
      if (isFull || obstacle !== null || finishing.aborted)
        log('info', 'made a cut', { at: isoOf(cut.at), isFull, bytes: written.bytes })
      obstacle = null
      state.onCut()
    },
    onObstacle,
    onChainDeleted({ path }) {
      extent.invalidate()
      log('info', 'deleted an outdated chain', { path })
    },
    onPartialDeleted: path => log('info', 'deleted an unfinished file', { path }),
  }).finally(() => Promise.all([close(), reporter.close()]))
}
