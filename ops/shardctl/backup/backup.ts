// shardctl backup: one backup into a file or a pipe, or continuous backups into a folder.

import { existsSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { durationOf } from '../../../server/base/duration.ts'
import { exitCodeOfSignal, givenPath, invocation } from '../../../server/process/invocation.ts'
import { isOutOfRoom } from '../../../server/storage/log/files.ts'
import { plural } from '../../cluster-state/format.ts'
import { CaptureError } from '../../procedures/backup/capture/port.ts'
import { mixedKeysWarning, recipientsOf } from '../../procedures/backup/encryption/keys.ts'
import { BackupError } from '../../procedures/backup/frames.ts'
import { rateOf } from '../../procedures/backup/rate-limit.ts'
import { addressOf, isBucketUrl } from '../../procedures/backup/s3/address.ts'
import { BucketError } from '../../procedures/backup/s3/bucket-error.ts'
import type { Settings } from '../../procedures/backup/settings.ts'
import { givenLocation } from '../../procedures/backup/storage/location.ts'
import { refuseRemote } from '../local-path.ts'
import { Progress } from '../progress.ts'
import { type Session, sayFailure, UsageError } from '../session.ts'
import { openSource } from './cluster.ts'
import { toFile } from './file.ts'
import { type Folder, toFolder } from './follow.ts'
import { type BackupJob, skewText } from './job.ts'
import { BackupReporter, type JobFlags } from './report.ts'
import { refuseBackup, sayWarning } from './source.ts'

export type BackupFlags = JobFlags & {
  readonly rate?: string
  readonly allowLost?: boolean
  readonly encryptTo?: readonly string[]
  /** False with `--no-encrypt`. */
  readonly encrypt?: boolean
  readonly every?: string
  readonly fullEvery?: string
  readonly keep?: string
}

const SUBCOMMANDS = ['schedule', 'check', 'record', 'jobs', 'retire']
/** Subcommands of other backup tools, which must not be taken for file names. */
const GUESSED_COMMANDS = ['list', 'ls', 'status', 'info', 'verify', 'restore', 'prune', 'help']
const DURATION_MS_MIN = 100
const SIGNALS = ['SIGINT', 'SIGTERM'] as const
/**
 * A second signal within this time is ignored, because wrappers such as npx forward a signal that
 * the whole process group has already received.
 */
const ECHO_MS = 1_000

export async function backup(
  session: Session,
  file: string | undefined,
  flags: BackupFlags,
): Promise<number> {
  const target = flags.follow === undefined ? fileOf(file, flags) : folderOf(file, flags)
  const scanBytesPerSecond =
    flags.rate === undefined ? Number.POSITIVE_INFINITY : rateOf(flags.rate)
  const reporter = new BackupReporter(session, flags)
  const recipients = await givenRecipients(flags)
  const keysWarning = mixedKeysWarning(recipients ?? [])
  if (keysWarning !== null) sayWarning(session, keysWarning)
  const progress = new Progress(session)
  const onWarning = (text: string): void => {
    progress.clear()
    sayWarning(session, text)
  }
  const { source, clock, close } = openSource(session, onWarning)
  let wasSkewed = false
  const job: BackupJob = {
    session,
    progress,
    ...interruptions(),
    source: {
      ...source,
      savedJobs: signal => reporter.savedJobs(signal),
      recipients,
      scanBytesPerSecond,
      allowsLost: flags.allowLost === true,
      onScan: ({ counts, expectedKeys }) =>
        progress.show(`scanned ${counts.scannedKeys} of about ${plural(expectedKeys, 'key')}`),
    },
    onFinished(measure, isHousekeepingFailing = false) {
      reporter.report(measure, isHousekeepingFailing)
      progress.clear()
      const { skewMs } = clock
      if (skewMs !== 0 && !wasSkewed) onWarning(skewText(skewMs))
      wasSkewed = skewMs !== 0
    },
  }
  try {
    return await (typeof target === 'string' ? toFile(job, target) : toFolder(job, target))
  } catch (error) {
    progress.clear()
    if (typeof target !== 'string' || !job.interrupted.aborted) {
      if (error instanceof BucketError || error instanceof BackupError)
        return refuseBackup(error, session)
      if (isOutOfRoom(error) && error instanceof Error && target !== '-') {
        const path = typeof target === 'string' ? target : target.folder
        error.message = `cannot write ${path} on this machine: ${error.message}`
      }
      // Throw the client's underlying error, which determines the error code and the exit code.
      throw error instanceof CaptureError ? (error.cause ?? error) : error
    }
    sayFailure({ code: 'aborted', detail: 'interrupted: no backup was made' }, session.isJson)
    return exitCodeOfSignal(job.interrupted.reason)
  } finally {
    await Promise.all([close(), reporter.close()])
  }
}

/**
 * Turns the first and second SIGINT or SIGTERM into abort signals. The listeners are never removed,
 * so that a second signal also works for PID 1, which has no default action.
 */
function interruptions(): Pick<BackupJob, 'interrupted' | 'interruptedAgain'> {
  const [first, second] = [new AbortController(), new AbortController()]
  let firstAt = Number.POSITIVE_INFINITY
  const onSignal = (name: NodeJS.Signals): void => {
    if (performance.now() - firstAt > ECHO_MS) second.abort(name)
    firstAt = Math.min(firstAt, performance.now())
    first.abort(name)
  }
  for (const name of SIGNALS) invocation().signals.on(name, onSignal)
  return { interrupted: first.signal, interruptedAgain: second.signal }
}

export async function givenRecipients(flags: BackupFlags): Promise<Settings['recipients']> {
  const { encryptTo, encrypt = true } = flags
  if (encryptTo === undefined) return encrypt ? undefined : []
  if (!encrypt) throw new UsageError('--encrypt-to and --no-encrypt exclude each other')
  return recipientsOf(encryptTo)
}

export function fileOf(file: string | undefined, { every, fullEvery, keep }: BackupFlags): string {
  if (!file) throw new UsageError('give a file, - for standard output, or --follow DIR')
  if ((every ?? fullEvery ?? keep) !== undefined) {
    throw new UsageError('--every, --full-every and --keep need --follow DIR')
  }
  if (file === '-' && invocation().stdout.isTTY) {
    throw new UsageError('a backup is binary: redirect standard output, or give a file')
  }
  if (file === '-') return file
  if (isBucketUrl(file)) return objectOf(file)
  refuseRemote(file, 'backup')
  refuseMistypedCommand(file)
  const path = givenPath(file)
  if (isDirectory(path) || file.endsWith('/')) {
    throw new UsageError(`${file} is a directory: give a file, or use --follow ${file}`)
  }
  if (!isDirectory(dirname(path))) throw new UsageError(`there is no directory ${dirname(file)}`)
  return path
}

function objectOf(url: string): string {
  const path = givenLocation(url)
  if (addressOf(url).key !== '' && !url.endsWith('/')) return path
  throw new UsageError(`${url} is a directory: give a file, or use --follow ${url}`)
}

/**
 * Rejects a file name that looks like a mistyped subcommand. `backup chek` would write all keys to
 * a file of that name, and reset a job's deadline.
 */
function refuseMistypedCommand(word: string): void {
  if (existsSync(givenPath(word))) return
  const lower = word.toLowerCase()
  const isTypo = SUBCOMMANDS.some(name => differsByOneLetter(lower, name))
  if (!isTypo && !GUESSED_COMMANDS.includes(lower)) return
  throw new UsageError(
    `backup has no command "${word}", only ${SUBCOMMANDS.join(', ')}: for a file of that name, give ./${word}`,
  )
}

/** Whether removing at most one letter from each makes them equal, which also covers a swap. */
function differsByOneLetter(word: string, name: string): boolean {
  const variants = (text: string): string[] => [
    text,
    ...[...text].map((_, index) => text.slice(0, index) + text.slice(index + 1)),
  ]
  return /^[a-z]+$/.test(word) && variants(word).some(one => variants(name).includes(one))
}

function folderOf(file: string | undefined, flags: BackupFlags): Folder {
  const { follow: folder = '', every = '5s', fullEvery = '24h', keep } = flags
  if (file !== undefined) throw new UsageError('give either a file or --follow DIR')
  if (folder === '' || folder.startsWith('-') || isDirectory(givenPath(folder)) === false) {
    throw new UsageError(`--follow needs a directory, not "${folder}"`)
  }
  if (!isBucketUrl(folder)) refuseRemote(folder, '--follow')
  return {
    folder: givenLocation(folder),
    cutEveryMs: msOf(every, '--every'),
    fullEveryMs: msOf(fullEvery, '--full-every'),
    keepMs: keep === undefined ? undefined : keepMsIn(keep),
  }
}

export function keepMsIn(text: string): number {
  return text === 'forever' ? Number.POSITIVE_INFINITY : msOf(text, '--keep', ', or be forever')
}

/** Whether the path is a directory; undefined if it does not exist. */
function isDirectory(path: string): boolean | undefined {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory()
}

/** Parses a duration. The unit is required: `--keep 30` read as seconds would delete backups. */
export function msOf(text: string, flag: string, alternative = ''): number {
  const ms = (durationOf(text) ?? 0) / 1000
  if (ms >= DURATION_MS_MIN) return ms
  throw new UsageError(
    `${flag} must be at least ${DURATION_MS_MIN}ms and have a unit, such as 5s, 12h or 7d${alternative}, not "${text}"`,
  )
}
