// shardctl backup: one backup into a file or a pipe, or continuous backups into a folder.

import { statSync } from 'node:fs'
import { dirname } from 'node:path'
import { durationOf } from '../../server/base/duration.ts'
import { nodesOf } from '../../server/client/clerk.ts'
import { Connections } from '../../server/client/connections.ts'
import { noGroup } from '../../server/client/problem.ts'
import { bytesText, plural } from '../archive/figures.ts'
import { Capture } from '../backup/capture/capture.ts'
import { httpPort } from '../backup/capture/http-port.ts'
import {
  backUpContinuously,
  type ContinuousOptions,
  type FinishedFile,
} from '../backup/continuous.ts'
import { recipientsOf } from '../backup/encryption/keys.ts'
import { BackupWriter } from '../backup/file-writer.ts'
import { rateOf } from '../backup/rate-limit.ts'
import { nodeViews } from '../views/cluster-view.ts'
import { BackupReporter, type JobFlags } from './backup-report.ts'
import { exitCodeOfSignal } from './job.ts'
import { refuseRemote } from './local-path.ts'
import { Progress } from './progress.ts'
import { CODE, type Session, say, sayFailure, show, UsageError } from './session.ts'

export type BackupFlags = JobFlags & {
  readonly rate?: string
  readonly allowLost?: boolean
  readonly encryptTo?: readonly string[]
  readonly every?: string
  readonly fullEvery?: string
  readonly keep?: string
}

type Folder = Pick<ContinuousOptions, 'folder' | 'cutEveryMs' | 'fullEveryMs' | 'keepMs'>
type Source = Omit<ContinuousOptions, keyof Folder | 'onFile' | 'onObstacle'> & {
  readonly reporter: BackupReporter
}

const DURATION_MS_MIN = 100
/** A replica gets this share of `--timeout` before the next one is tried. */
const SILENCE_SHARE = 0.2
const SIGNALS = ['SIGINT', 'SIGTERM'] as const

export async function backup(
  session: Session,
  file: string | undefined,
  flags: BackupFlags,
): Promise<number> {
  const target = flags.follow === undefined ? fileOf(file, flags) : folderOf(file, flags)
  const scanBytesPerSecond =
    flags.rate === undefined ? Number.POSITIVE_INFINITY : rateOf(flags.rate)
  const reporter = new BackupReporter(session, flags)
  const recipients = await recipientsOf(flags.encryptTo ?? [])
  const cluster = await clusterOf(session)
  const { shardmasters, token, timeoutMs } = session
  const connections = new Connections({ perNode: 4 })
  const progress = new Progress(session)
  const stop = new AbortController()
  for (const name of SIGNALS) process.once(name, () => stop.abort(name))
  const source: Source = {
    ...cluster,
    reporter,
    recipients,
    scanBytesPerSecond,
    allowsLost: flags.allowLost === true,
    silenceMs: timeoutMs * SILENCE_SHARE,
    patienceMs: timeoutMs,
    signal: stop.signal,
    portWith: signal => httpPort({ connections, shardmasters, token, signal }),
    onScan: ({ counts, expectedKeys }) =>
      progress.show(`scanned ${counts.scannedKeys} of about ${plural(expectedKeys, 'key')}`),
  }
  try {
    if (typeof target === 'string') await toFile(session, target, source, progress)
    else await toFolder(session, { ...source, ...target }, progress)
    return CODE.ok
  } catch (error) {
    progress.clear()
    if (!stop.signal.aborted) throw error
    sayFailure({ code: 'aborted', detail: 'interrupted: no backup was made' }, session.isJson)
    return exitCodeOfSignal(stop.signal.reason)
  } finally {
    await Promise.all([connections.close(), reporter.close()])
  }
}

async function clusterOf(session: Session): Promise<Pick<Source, 'config' | 'origin'>> {
  const config = await session.shardmasters.query()
  const nodes = nodesOf(config)
  if (Object.keys(config.groups).length === 0) throw noGroup('the cluster has no group to back up')
  const views = await nodeViews([...session.givenMasters, ...nodes.slice(0, 3)], session.token)
  const cluster = views.find(({ status }) => status !== null)?.status?.cluster
  if (cluster === undefined) throw new Error('no node reports the name of the cluster')
  const { shards, partitioner } = config
  return { config, origin: { cluster, shards: shards.length, partitioner } }
}

async function toFile(
  session: Session,
  path: string,
  source: Source,
  progress: Progress,
): Promise<void> {
  const isPiped = path === '-'
  const file = isPiped
    ? BackupWriter.toStream(process.stdout, source.origin, source)
    : await BackupWriter.toFile(path, source.origin, source)
  const capture: Capture = new Capture({
    ...source,
    port: source.portWith(source.signal),
    write: records => {
      source.onScan(capture)
      return file.write(records)
    },
  })
  try {
    const cut = await capture.cut()
    const finished = { cut, written: await file.finish(cut), isFull: true }
    source.reporter.report()
    progress.clear()
    const result = { file: path, ...resultOf(finished), ...capture.counts }
    if (isPiped) say(session.isJson ? JSON.stringify(result) : textOf(finished))
    else show(session, result, textOf(finished))
  } finally {
    await file.abort()
  }
}

/** Prints every cut as JSON. As text, only full backups and the first cut after an obstacle. */
async function toFolder(
  session: Session,
  options: Source & Folder,
  progress: Progress,
): Promise<void> {
  let obstacle: string | null = null
  await backUpContinuously({
    ...options,
    onFile(finished) {
      options.reporter.report()
      progress.clear()
      const isNews = session.isJson || finished.isFull || obstacle !== null
      if (isNews) show(session, resultOf(finished), textOf(finished))
      else progress.show(`latest restore point: ${resultOf(finished).at}`)
      obstacle = null
    },
    onObstacle({ message }) {
      if (message === obstacle) return
      obstacle = message
      progress.clear()
      sayFailure({ code: 'retrying', detail: `${message}; retrying` }, session.isJson)
    },
  })
  progress.clear()
}

function resultOf({ cut, written, isFull }: FinishedFile) {
  const { config, id: trace, lost: lostShards } = cut
  const at = new Date(cut.at).toISOString()
  return { at, config, isFull, ...written, cutMs: Math.ceil(cut.tookMs), trace, lostShards }
}

function textOf(finished: FinishedFile): string {
  const { at, isFull, records, bytes, cutMs, trace, lostShards } = resultOf(finished)
  const lost = lostShards.length === 0 ? '' : `; lost shards are empty: ${lostShards.join(', ')}`
  const size = `${plural(records, 'record')}, ${bytesText(bytes)}`
  return `backed up ${isFull ? 'the cluster' : 'changes'} as of ${at}: ${size}${lost}
the cut took ${cutMs} ms: shardctl trace request ${trace}`
}

function fileOf(file: string | undefined, { every, fullEvery, keep }: BackupFlags): string {
  if (!file) throw new UsageError('give a file, - for standard output, or --follow DIR')
  if ((every ?? fullEvery ?? keep) !== undefined) {
    throw new UsageError('--every, --full-every and --keep need --follow DIR')
  }
  if (file === '-' && process.stdout.isTTY) {
    throw new UsageError('a backup is binary: redirect standard output, or give a file')
  }
  if (file === '-') return file
  refuseRemote(file, 'backup')
  if (isDirectory(file) || file.endsWith('/')) {
    throw new UsageError(`${file} is a directory: give a file, or use --follow ${file}`)
  }
  if (!isDirectory(dirname(file))) throw new UsageError(`there is no directory ${dirname(file)}`)
  return file
}

function folderOf(file: string | undefined, flags: BackupFlags): Folder {
  const { follow: folder = '', every = '5s', fullEvery = '24h', keep = '7d' } = flags
  if (file !== undefined) throw new UsageError('give either a file or --follow DIR')
  if (folder === '' || folder.startsWith('-') || isDirectory(folder) === false) {
    throw new UsageError(`--follow needs a directory, not "${folder}"`)
  }
  refuseRemote(folder, '--follow')
  return {
    folder,
    cutEveryMs: msOf(every, '--every'),
    fullEveryMs: msOf(fullEvery, '--full-every'),
    keepMs: msOf(keep, '--keep'),
  }
}

/** Undefined if the path does not exist. */
function isDirectory(path: string): boolean | undefined {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory()
}

/** The unit is required: `--keep 30` read as seconds would delete backups. */
function msOf(text: string, flag: string): number {
  const ms = (durationOf(text) ?? 0) / 1000
  if (ms >= DURATION_MS_MIN) return ms
  throw new UsageError(
    `${flag} must be at least ${DURATION_MS_MIN}ms and have a unit, such as 5s, 12h or 7d, not "${text}"`,
  )
}
