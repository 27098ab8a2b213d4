// `shardctl backup FILE`: one backup into a file or a pipe.

import { invocation } from '../../../server/process/invocation.ts'
import { plural } from '../../cluster-state/format.ts'
import { keyspacesJson, keyspacesLine } from '../../cluster-state/inventory-text.ts'
import { Capture } from '../../procedures/backup/capture/capture.ts'
import { ClusterReplaced } from '../../procedures/backup/capture/port.ts'
import { extentOfFile } from '../../procedures/backup/extent.ts'
import { BackupWriter } from '../../procedures/backup/file-writer.ts'
import { isEncrypted } from '../../procedures/backup/inspection.ts'
import { clusterText, isStill } from '../../procedures/backup/origin.ts'
import type { Origin } from '../../procedures/backup/records.ts'
import { isOtherFile, keepIfIrreplaceable } from '../../procedures/backup/replacement.ts'
import { BucketError, isUploadLost } from '../../procedures/backup/s3/bucket-error.ts'
import { notPlain, recipientsOfFile } from '../../procedures/backup/settings.ts'
import { Contents } from '../../procedures/backup/source.ts'
import { storageOf } from '../../procedures/backup/storage/location.ts'
import { CODE, say, show, UsageError } from '../session.ts'
import { type BackupJob, resultOf, textOf } from './job.ts'

/** An upload that is lost this often has a cause that will not pass. */
const UPLOADS_MAX = 3

/** An upload's parts are not kept here, so the backup is taken again if the bucket drops them. */
export async function toFile(job: BackupJob, path: string): Promise<number> {
  for (let upload = 1; ; upload++) {
    try {
      return await writeFile(job, path)
    } catch (error) {
      if (!(error instanceof BucketError && isUploadLost(error)) || upload === UPLOADS_MAX)
        throw error
      job.source.onWarning(`${error.message}; the backup begins again`)
    }
  }
}

async function writeFile(job: BackupJob, path: string): Promise<number> {
  const { session, source, interrupted: signal } = job
  const isPiped = path === '-'
  if (!isPiped) await checkDestination(job, path)
  const recipients = source.recipients ?? (isPiped ? undefined : await recipientsOfFile(path))
  const { origin, config } = await source.cluster.describe(signal)
  const contents = new Contents()
  contents.addTokens(await source.cluster.tokens(origin, signal))
  const { epoch = 0 } = config
  const writing = { recipients, epoch, jobs: await source.savedJobs(signal), signal }
  const file = isPiped
    ? BackupWriter.toStream(invocation().stdout, origin, writing)
    : await BackupWriter.toFile(path, origin, writing)
  const capture: Capture = new Capture({
    ...source,
    config,
    port: source.portWith(signal),
    write: records => {
      source.onScan(capture)
      return contents.write(file, records)
    },
  })
  try {
    const cut = await capture.cut()
    await recheckCluster(job, origin, contents)
    if (!isPiped && recipients === undefined && (await isEncrypted(path)))
      throw notPlain(path, 'since another job has just written it')
    const { inventory } = contents
    const kept = isPiped ? null : await keepIfIrreplaceable(path, { origin, inventory, epoch })
    if (kept !== null)
      source.onWarning(`the earlier ${path} ${kept.reason}: it is kept as ${kept.path}`)
    const keys = recipients?.length ?? 0
    const finished = { origin, cut, written: await contents.finish(file, cut), isFull: true }
    job.onFinished(async () => extentOfFile(finished))
    const result = {
      file: path,
      ...resultOf(finished),
      ...capture.counts,
      ...keyspacesJson(inventory.keyspaces),
      ...(kept && { kept: kept.path }),
    }
    const text = `${textOf(finished)}${keyspacesLine(inventory)}`
    if (isPiped) say(session.isJson ? JSON.stringify(result) : text)
    else {
      const encryption = keys === 0 ? 'not encrypted' : `encrypted to ${plural(keys, 'key')}`
      show(session, result, `${text}\nwrote ${path}, ${encryption}`)
    }
    return CODE.ok
  } finally {
    await file.abort()
  }
}

async function checkDestination(job: BackupJob, path: string): Promise<void> {
  const storage = storageOf(path)
  await storage.prepareWrites(path, { signal: job.interrupted, onWarning: job.source.onWarning })
  if (await storage.isFolder(path)) {
    throw new UsageError(`${path} is a directory: give a file, or use --follow ${path}`)
  }
  if (await isOtherFile(path)) {
    throw new UsageError(`${path} exists and is not a backup: give another name, or remove it`)
  }
}

/**
 * Rechecks the cluster's identity and tokens, since a scan may take hours. If the shardmasters have
 * gone down meanwhile, the backup is still good.
 */
async function recheckCluster(job: BackupJob, origin: Origin, contents: Contents): Promise<void> {
  const { source, interrupted: signal } = job
  try {
    const { origin: now } = await source.cluster.describe(signal)
    if (!isStill(origin, now)) {
      throw new ClusterReplaced(
        `the cluster became ${clusterText(now)} during the backup: start it again`,
      )
    }
    contents.addTokens(await source.cluster.tokens(origin, signal))
  } catch (error) {
    if (error instanceof ClusterReplaced || !(error instanceof Error) || signal.aborted) throw error
    source.onWarning(`the tokens are as of the start of the backup: ${error.message}`)
  }
}
