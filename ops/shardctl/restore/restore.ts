// `shardctl restore`: verifies a backup, then restores all of it into an empty cluster, or a part
// into a live one.

import { ShardglassError } from '../../../server/client/clerk.ts'
import { exitCodeOfSignal, invocation } from '../../../server/process/invocation.ts'
import { ScratchFile } from '../../../server/process/scratch-file.ts'
import { isRestoring } from '../../../server/shardmaster/recovery/restore.ts'
import { durationText, plural } from '../../cluster-state/format.ts'
import { keyspacesLine } from '../../cluster-state/inventory-text.ts'
import { isNamedBy } from '../../procedures/backup/lineage.ts'
import { clusterText } from '../../procedures/backup/origin.ts'
import { RateLimit } from '../../procedures/backup/rate-limit.ts'
import { keptFilesOf } from '../../procedures/backup/replacement.ts'
import {
  isoOf,
  notAfter,
  openSnapshot,
  type Snapshot,
  verify,
} from '../../procedures/backup/snapshot.ts'
import { givenSource } from '../../procedures/backup/storage/location.ts'
import { HttpTarget } from '../../procedures/restore/http-target.ts'
import { momentOf } from '../../procedures/restore/moment.ts'
import { RestoreError, type Target } from '../../procedures/restore/target.ts'
import { NO_TOKEN_PLAN, type TokenPlan } from '../../procedures/restore/tokens.ts'
import {
  abandonRestore,
  checkTarget,
  restoreCluster,
  statusesIn,
} from '../../procedures/restore/whole-cluster.ts'
import { skewText } from '../backup/job.ts'
import {
  backupJson,
  backupText,
  meter,
  pipeAt,
  readingOf,
  refuseBackup,
  rereadable,
  sayWarning,
} from '../backup/source.ts'
import { Progress } from '../progress.ts'
import { CODE, type Session, say, sayFailure, show, UsageError } from '../session.ts'
import { shardKeyspaces } from './empty-keyspaces.ts'
import { jobsText, restoreJobs, restoreSchedule } from './jobs.ts'
import { destinationOf, type KeyspaceFlags, type Kinship, restoreKeyspace } from './keyspace.ts'
import { type PartFlags, type RestoreJob, restorePart, selectionOf } from './part.ts'
import { refuseTokensBeforeRotation } from './rotation.ts'
import { importTokens, tokenPlanOf, tokensJson, tokensText } from './tokens.ts'

export type RestoreFlags = PartFlags &
  KeyspaceFlags & {
    readonly at?: string
    readonly rate?: string
    readonly identity?: readonly string[]
    readonly fromCluster?: string
    /** Undefined without `--tokens` and `--no-tokens`. */
    readonly tokens?: boolean
    readonly abandon?: boolean
  }

/**
 * A note is printed if the last cut is this long before `--at`. A continuous backup cuts every
 * minute even if nothing changes, so such a gap means that it was not running.
 */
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
  target: HttpTarget,
  path: string,
  flags: RestoreFlags,
): Promise<number> {
  const momentAt = (nowMs: number): number =>
    flags.at === undefined ? Number.POSITIVE_INFINITY : momentOf(flags.at, nowMs)
  const rate = new RateLimit(flags.rate)
  const pipe = await pipeAt(session, path)
  const reading = await readingOf(session, flags.identity)
  const selection = await selectionOf(target, flags)
  const destination = await destinationOf(session, flags)
  // If the cluster is down, still report a mistake in --at first.
  await target.measureClock().catch(error => {
    momentAt(Date.now())
    throw error
  })
  const at = momentAt(target.now())
  if (target.clock.skewMs !== 0) sayWarning(session, skewText(target.clock.skewMs))
  const progress = new Progress(session)
  const copy = new ScratchFile()
  try {
    const onRead = meter(progress, 'verifying')
    const snapshot = pipe
      ? notAfter(at, await verify([{ ...rereadable(pipe, copy), reading }], onRead))
      : await openSnapshot(givenSource(path), {
          at,
          fromCluster: flags.fromCluster,
          onRead,
          reading,
        })
    progress.clear()
    refuseOtherCluster(snapshot, flags.fromCluster)
    if (snapshot.isEmpty) warnOfEmpty(session, pipe ? [] : await keptFilesOf(givenSource(path)))
    if (!session.isJson) noteGap(at, snapshot)
    const job = { session, target, snapshot, progress, throttle: rate.take.bind(rate) }
    if (destination !== null) {
      const kinship = await checkOrigin(job)
      return await restoreKeyspace(job, destination, { ...flags, kinship })
    }
    if (selection !== null) {
      const keyspaces = await shardKeyspaces(job, selection, await checkOrigin(job))
      return await restorePart(job, selection, keyspaces, flags)
    }
    const tokens =
      flags.tokens === false
        ? NO_TOKEN_PLAN
        : await tokenPlanOf(snapshot, session, target.now(), text => sayWarning(session, text))
    if (flags.tokens === undefined && tokens.created > 0)
      await refuseTokensBeforeRotation(session, snapshot.lastAt)
    return await (flags.dryRun ? previewAll(job, tokens) : restoreAll(job, tokens))
  } finally {
    progress.clear()
    await copy.close()
  }
}

/**
 * Throws if the backup is not of the cluster named by `--from-cluster`. In a folder that flag
 * selects the cluster; for a single file or a pipe it is only checked here.
 */
function refuseOtherCluster({ origin }: Snapshot, fromCluster: string | undefined): void {
  if (fromCluster === undefined || origin.identity === undefined || isNamedBy(origin, fromCluster))
    return
  throw new UsageError(`the backup is of cluster ${clusterText(origin)}, not of ${fromCluster}`)
}

/** Warns of a backup of an unrelated cluster. */
async function checkOrigin({ session, target, snapshot }: RestoreJob): Promise<Kinship> {
  const { identity, restore } = await target.query()
  const source = snapshot.origin.identity?.id
  if (source === undefined) return 'none'
  if (source === identity?.id) return 'same'
  if (source === restore?.source) return 'predecessor'
  sayWarning(session, `the backup is of another cluster, ${clusterText(snapshot.origin)}`)
  return 'none'
}

/**
 * Warns that the backup is empty, and names earlier files that were kept. After a disaster, the
 * nightly file may already be a backup of the new, empty cluster.
 */
function warnOfEmpty(session: Session, kept: readonly string[]): void {
  const hint = kept.length === 0 ? '' : `; an earlier one was kept as ${kept.join(', ')}`
  sayWarning(session, `the backup has no keys${hint}`)
}

function noteGap(at: number, { cut, resumedAt }: Snapshot): void {
  if (!Number.isFinite(at) || (at - cut.at < GAP_MS && resumedAt === undefined)) return
  const next = resumedAt === undefined ? '' : `, and the next chain begins at ${isoOf(resumedAt)}`
  const gap = `the last cut is ${durationText(1000 * (at - cut.at))} before ${isoOf(at)}`
  say(`shardctl: note: ${gap}${next}: changes in between are not in this backup`)
}

async function previewAll(
  { session, target, snapshot }: RestoreJob,
  tokens: TokenPlan,
): Promise<number> {
  await checkTarget(target, snapshot)
  const result = { restored: false, ...tokensJson(tokens), backup: backupJson(snapshot) }
  const keyspaces = keyspacesLine(snapshot.inventory)
  show(
    session,
    result,
    `would restore the ${backupText(snapshot)}${tokensText(tokens)}${keyspaces}`,
  )
  return CODE.ok
}

async function restoreAll(
  { session, target, snapshot, progress, throttle }: RestoreJob,
  tokens: TokenPlan,
): Promise<number> {
  const revocations = tokens.others.filter(({ revoked }) => revoked !== undefined)
  const granted = tokens.others.filter(({ revoked }) => revoked === undefined)
  if (revocations.length > 0) {
    await checkTarget(target, snapshot)
    await importTokens(target, revocations)
  }
  const onSignal = (signal: NodeJS.Signals): void => {
    progress.clear()
    const detail = `interrupted; the cluster may refuse clients ${wayOut(snapshot)}`
    sayFailure({ code: 'not-restored', outcome: 'unknown', detail }, session.isJson)
    invocation().exit(exitCodeOfSignal(signal))
  }
  invocation().signals.once('SIGINT', onSignal).once('SIGTERM', onSignal)
  const onRead = meter(progress, 'restoring', snapshot.bytes)
  const counts = { records: 0, expired: 0 }
  const onRecord = (isExpired: boolean): void => {
    counts[isExpired ? 'expired' : 'records'] += 1
  }
  let hasBegun = false
  const onBegin = (): void => {
    hasBegun = true
  }
  const beforeFinish = (): Promise<void> => importTokens(target, granted, tokens.limits)
  const hooks = { onRead, throttle, onRecord, onBegin, beforeFinish }
  const restoring = restoreCluster(target, snapshot, hooks)
  const { config, isResumed } = await restoring.catch(async error => {
    throw hasBegun ? await explained(error, target, snapshot) : error
  })
  session.hasChanged = true
  const jobs = await restoreJobs(session, snapshot.jobs)
  const schedule = await restoreSchedule(session, snapshot.jobs)
  // Revoke this command's own token last, even if a group is slow to open: a second run of the
  // restore would be refused, and could not do it.
  const { size: groups } = await statusesIn(target, config).finally(() =>
    importTokens(target, tokens.own ? [tokens.own] : []),
  )
  const expired = counts.expired === 0 ? '' : `; ${counts.expired} more had expired`
  progress.clear()
  const shape = `${plural(config.shards.length, 'shard')} in ${plural(groups, 'group')}`
  const result = {
    restored: true,
    resumed: isResumed,
    config: config.num,
    ...counts,
    ...tokensJson(tokens),
    jobs,
    ...(schedule !== null && { schedule }),
    backup: backupJson(snapshot),
  }
  show(
    session,
    result,
    `restored the ${backupText(snapshot)}: ${plural(counts.records, 'record')} into ${shape}${tokensText(tokens)}${expired}${keyspacesLine(snapshot.inventory)}${jobsText(jobs)}${schedule === null ? '' : `\n${schedule}`}`,
  )
  return CODE.ok
}

/** Adds to the error that the cluster is still closed to clients, or may be. */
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
