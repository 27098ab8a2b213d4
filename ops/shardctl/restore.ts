// `shardctl restore`: verifies a backup, then restores all of it into an empty cluster, or a part into a live one.

import { ShardglassError } from '../../server/client/clerk.ts'
import { isRestoring } from '../../server/shardmaster/restore.ts'
import { durationText, plural } from '../archive/figures.ts'
import { RateLimit } from '../backup/rate-limit.ts'
import { isoOf, notAfter, openSnapshot, type Snapshot, verify } from '../backup/snapshot.ts'
import { HttpTarget } from '../restore/http-target.ts'
import { momentOf } from '../restore/moment.ts'
import { ScratchFile } from '../restore/scratch-file.ts'
import { RestoreError, type Target } from '../restore/target.ts'
import {
  abandonRestore,
  checkTarget,
  restoreCluster,
  statusesIn,
} from '../restore/whole-cluster.ts'
import {
  backupJson,
  backupText,
  meter,
  pipeAt,
  readingOf,
  refuseBackup,
  rereadable,
} from './backup-source.ts'
import { exitCodeOfSignal } from './job.ts'
import { Progress } from './progress.ts'
import { type PartFlags, type RestoreJob, restorePart, selectionOf } from './restore-part.ts'
import { CODE, type Session, say, sayFailure, show, UsageError } from './session.ts'

export type RestoreFlags = PartFlags & {
  readonly at?: string
  readonly rate?: string
  readonly identity?: readonly string[]
  readonly abandon?: boolean
}

/** A continuous backup cuts every minute even if nothing changes. */
const GAP_MS = 120_000

export async function restore(
  session: Session,
  path: string | undefined,
  flags: RestoreFlags,
): Promise<number> {
  if ((path === undefined) !== (flags.abandon === true)) {
    throw new UsageError('give either a backup (a file, a folder, or -) or --abandon')
  }
  const target = new HttpTarget(session)
  try {
    return await (path === undefined
      ? abandon(session, target)
      : restoreFrom(session, target, path, flags))
  } catch (error) {
    if (session.hasChanged) throw error
    if (!(error instanceof RestoreError)) return refuseBackup(error, session)
    sayFailure({ code: error.code, detail: error.message }, session.isJson)
    return error.code === 'unavailable' ? CODE.unavailable : CODE.refused
  } finally {
    await target.close()
  }
}

async function restoreFrom(
  session: Session,
  target: Target,
  path: string,
  flags: RestoreFlags,
): Promise<number> {
  const at = flags.at === undefined ? Number.POSITIVE_INFINITY : momentOf(flags.at, Date.now())
  const rate = new RateLimit(flags.rate)
  const pipe = pipeAt(path)
  const reading = await readingOf(session, flags.identity)
  const selection = await selectionOf(target, flags)
  const progress = new Progress(session)
  const copy = new ScratchFile()
  try {
    const onRead = meter(progress, 'verifying')
    const snapshot = pipe
      ? notAfter(at, await verify([{ ...rereadable(pipe, copy), reading }], onRead))
      : await openSnapshot(path, { at, onRead, reading })
    progress.clear()
    if (!session.isJson) noteGap(at, snapshot)
    const job = { session, target, snapshot, progress, throttle: rate.take.bind(rate) }
    if (selection !== null) return await restorePart(job, selection, flags)
    return await (flags.dryRun ? previewAll(job) : restoreAll(job))
  } finally {
    progress.clear()
    await copy.close()
  }
}

function noteGap(at: number, { cut }: Snapshot): void {
  if (!Number.isFinite(at) || at - cut.at < GAP_MS) return
  const gap = `the last cut is ${durationText(1000 * (at - cut.at))} before ${isoOf(at)}`
  say(`shardctl: note: ${gap}: changes in between are not in this backup`)
}

async function previewAll({ session, target, snapshot }: RestoreJob): Promise<number> {
  await checkTarget(target, snapshot)
  const result = { restored: false, backup: backupJson(snapshot) }
  show(session, result, `would restore the ${backupText(snapshot)}`)
  return CODE.ok
}

async function restoreAll({
  session,
  target,
  snapshot,
  progress,
  throttle,
}: RestoreJob): Promise<number> {
  const onSignal = (signal: NodeJS.Signals): void => {
    progress.clear()
    const detail = `interrupted; the cluster may refuse clients ${wayOut(snapshot)}`
    sayFailure({ code: 'not-restored', outcome: 'unknown', detail }, session.isJson)
    process.exit(exitCodeOfSignal(signal))
  }
  process.once('SIGINT', onSignal).once('SIGTERM', onSignal)
  const onRead = meter(progress, 'restoring', snapshot.bytes)
  let hasBegun = false
  const onBegin = (): void => {
    hasBegun = true
  }
  const restoring = restoreCluster(target, snapshot, { onRead, throttle, onBegin })
  const { config, isResumed } = await restoring.catch(async error => {
    throw hasBegun ? await explained(error, target, snapshot) : error
  })
  session.hasChanged = true
  const groups = (await statusesIn(target, config)).size
  progress.clear()
  const shape = `${plural(config.shards.length, 'shard')} in ${plural(groups, 'group')}`
  const result = {
    restored: true,
    resumed: isResumed,
    config: config.num,
    backup: backupJson(snapshot),
  }
  show(
    session,
    result,
    `restored the ${backupText(snapshot)}: ${plural(snapshot.records, 'record')} into ${shape}`,
  )
  return CODE.ok
}

/** Says so if the failure has left the cluster closed, or if nobody can tell. */
export async function explained(
  error: unknown,
  target: Target,
  snapshot: Snapshot,
): Promise<unknown> {
  const config = await target.query().catch(() => null)
  const isClosed = isRestoring(config) && config?.restore?.backup === snapshot.id
  if ((config !== null && !isClosed) || !(error instanceof Error)) return error
  const refuses = isClosed ? 'refuses' : 'may refuse'
  const detail = `${error.message}; the cluster ${refuses} clients ${wayOut(snapshot)}`
  return new ShardglassError({ code: 'not-restored', outcome: 'unknown', detail })
}

function wayOut({ cut }: Snapshot): string {
  return `until you resume with the same backup (--at ${isoOf(cut.at)}), or run shardctl restore --abandon`
}

async function abandon(session: Session, target: Target): Promise<number> {
  const { num } = await abandonRestore(target)
  const text = 'restore abandoned: each group serves again once it has discarded what it loaded'
  show(session, { abandoned: true, config: num }, text)
  return CODE.ok
}
