// `shardctl backup --follow`: runs a continuous backup, and prints what it writes and deletes.

import { exitCodeOfSignal } from '../../../server/process/invocation.ts'
import { durationText, plural } from '../../cluster-state/format.ts'
import { backUpContinuously, type ContinuousOptions } from '../../procedures/backup/continuous.ts'
import { FolderExtent } from '../../procedures/backup/extent.ts'
import { DEFAULT_KEEP_MS, settingsForFolder } from '../../procedures/backup/settings.ts'
import { isoOf } from '../../procedures/backup/snapshot.ts'
import { storageOf } from '../../procedures/backup/storage/location.ts'
import { CODE, say, sayFailure, show } from '../session.ts'
import { type BackupJob, resultOf, textOf } from './job.ts'

export type Folder = Pick<ContinuousOptions, 'folder' | 'cutEveryMs' | 'fullEveryMs' | 'keepMs'>

/**
 * Runs the continuous backup until it is interrupted, and returns the exit code. With `--json`,
 * every cut is printed. Otherwise only full backups, the first cut after a temporary failure, and
 * the final cut are printed.
 */
export async function toFolder(job: BackupJob, folder: Folder): Promise<number> {
  const { session, progress, interrupted, source } = job
  const note = (value: object, text: string): void => {
    progress.clear()
    say(session.isJson ? JSON.stringify(value) : `shardctl: ${text}`)
  }
  const signal = deadlineOfFinalCut(job)
  await storageOf(folder.folder).prepareWrites(`${folder.folder}/`, {
    signal,
    onWarning: source.onWarning,
  })
  const given = { keepMs: folder.keepMs, recipients: source.recipients }
  const settings = await settingsForFolder(folder.folder, given)
  const { keepMs = DEFAULT_KEEP_MS, recipients = [] } = settings
  const retention = Number.isFinite(keepMs)
    ? `restores can go back ${durationText(1000 * keepMs)}: older chains of this cluster are deleted from ${folder.folder}`
    : `no chain is deleted from ${folder.folder}`
  note({ type: 'retention', keepMs }, retention)
  if (given.recipients === undefined && recipients.length > 0) {
    const keys = plural(recipients.length, 'key')
    note({ type: 'encryption', recipients }, `encrypting to the ${keys} of the earlier backups`)
  }
  const extent = new FolderExtent(folder.folder)
  let obstacle: string | null = null
  let lastAt: string | null = null
  const hasFinalCut = await backUpContinuously({
    ...source,
    ...folder,
    ...settings,
    finishing: interrupted,
    signal,
    onFile(finished, isHousekeepingFailing) {
      extent.add(finished)
      job.onFinished(() => extent.measure(), isHousekeepingFailing)
      lastAt = isoOf(finished.cut.at)
      const isNews = session.isJson || finished.isFull || obstacle !== null || interrupted.aborted
      if (isNews) show(session, resultOf(finished), textOf(finished))
      else progress.show(`latest restore point: ${lastAt}`)
      obstacle = null
    },
    onObstacle({ message }) {
      if (message === obstacle) return
      obstacle = message
      progress.clear()
      sayFailure({ code: 'retrying', detail: `${message}; retrying` }, session.isJson)
    },
    onChainDeleted({ path, files, at, lastAt: to }) {
      extent.invalidate()
      const deleted = { path, files: files.length, from: isoOf(at), to: isoOf(to) }
      const text = `deleted ${path}: ${plural(files.length, 'cut')} from ${deleted.from} to ${deleted.to}`
      note({ type: 'deleted', ...deleted }, text)
    },
    onPartialDeleted: path =>
      note({ type: 'deleted', path }, `deleted the unfinished file ${path}`),
  })
  progress.clear()
  if (hasFinalCut) return CODE.ok
  const detail =
    lastAt === null
      ? 'interrupted: no backup was made'
      : `stopped without a last cut: changes after ${lastAt} are not backed up`
  sayFailure({ code: 'aborted', detail }, session.isJson)
  return lastAt === null ? exitCodeOfSignal(interrupted.reason) : CODE.unavailable
}

/**
 * Returns an abort signal that gives up on the final cut. It fires at a second SIGINT or SIGTERM,
 * or when `--timeout` has passed since the first.
 */
function deadlineOfFinalCut({ session, interrupted, interruptedAgain }: BackupJob): AbortSignal {
  const overdue = new AbortController()
  const start = (): void => void setTimeout(() => overdue.abort(), session.timeoutMs).unref()
  interrupted.addEventListener('abort', start, { once: true })
  return AbortSignal.any([overdue.signal, interruptedAgain])
}
