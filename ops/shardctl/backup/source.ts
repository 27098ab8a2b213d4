// Opens the backup that a command names: a file, a folder, or a pipe.

import { existsSync } from 'node:fs'
import { isCode } from '../../../server/credentials/secrets.ts'
import { invocation, isInputDirectory } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import type { ScratchFile } from '../../../server/process/scratch-file.ts'
import { bytesText, durationText } from '../../cluster-state/format.ts'
import { keyspacesJson } from '../../cluster-state/inventory-text.ts'
import { identitiesOf } from '../../procedures/backup/encryption/keys.ts'
import type { Reading } from '../../procedures/backup/file-reader.ts'
import { BackupError } from '../../procedures/backup/frames.ts'
import { clusterText } from '../../procedures/backup/origin.ts'
import { isBucketUrl } from '../../procedures/backup/s3/address.ts'
import { BucketError } from '../../procedures/backup/s3/bucket-error.ts'
import { type BackupFile, fileAt, isoOf, type Snapshot } from '../../procedures/backup/snapshot.ts'
import { givenSource, isShadowed, storageOf } from '../../procedures/backup/storage/location.ts'
import { refuseRemote } from '../local-path.ts'
import type { Progress } from '../progress.ts'
import { CODE, type Output, say, sayFailure, UsageError } from '../session.ts'

/** Standard input or a named pipe, which can be read only once; null for a file or a folder. */
export async function pipeAt(output: Output, given: string): Promise<BackupFile | null> {
  const path = givenSource(given)
  if (isShadowed(given)) sayWarning(output, `reading the local ${path}; move it to read the bucket`)
  if (path === '-') {
    if (invocation().stdin.isTTY || isInputDirectory()) {
      throw new UsageError('standard input must be a pipe or a backup file')
    }
    return { name: 'standard input', read: () => invocation().stdin }
  }
  const storage = storageOf(path)
  if ((await storage.isFolder(path)) || (await storage.stat(path)) !== null) return null
  if (!isBucketUrl(path)) {
    if (existsSync(path)) return fileAt(path)
    refuseRemote(given, 'source')
  }
  throw new BackupError('no-backup', `${path} does not exist`)
}

/**
 * Builds the options for reading backups from the files given to `--identity`. Each warning is
 * shown once, although a restore reads each file twice.
 */
export async function readingOf(
  { isJson }: Output,
  identityFiles: readonly string[] = [],
): Promise<Reading> {
  const warned = new Set<string>()
  const onWarning = (detail: string): void => {
    if (warned.has(detail)) return
    warned.add(detail)
    sayWarning({ isJson }, detail)
  }
  return { identities: await identitiesOf(identityFiles), onWarning }
}

export function sayWarning({ isJson }: Output, detail: string): void {
  say(
    isJson ? JSON.stringify({ type: 'warning', detail }) : `shardctl: warning: ${escaped(detail)}`,
  )
}

/** Makes a pipe readable repeatedly: the first read saves a copy for the later ones. */
export function rereadable(pipe: BackupFile, copy: ScratchFile): BackupFile {
  async function* copying(): AsyncGenerator<Uint8Array> {
    for await (const chunk of pipe.read()) {
      await copy.append(chunk)
      yield chunk
    }
  }
  return { name: pipe.name, read: () => (copy.size === 0 ? copying() : copy.chunks()) }
}

/** Returns a callback that adds up bytes and shows the total as progress. */
export function meter(
  progress: Progress,
  activity: string,
  total?: number,
): (bytes: number) => void {
  let done = 0
  return bytes => {
    done += bytes
    const share = total ? ` of ${bytesText(total)} (${Math.floor((100 * done) / total)}%)` : ''
    progress.show(`${activity}: ${bytesText(done)}${share}`)
  }
}

export function backupJson(snapshot: Snapshot): object {
  const { id, origin, cut, files, bytes, records, inventory } = snapshot
  const sizes = { files, bytes, records, ...keyspacesJson(inventory.keyspaces) }
  return { at: isoOf(cut.at), ...origin, config: cut.config, ...sizes, checksum: id }
}

export function backupText({ origin, cut }: Snapshot): string {
  const ageMs = Date.now() - cut.at
  const age = `${durationText(1000 * Math.abs(ageMs))} ${ageMs < 0 ? 'ahead of this clock' : 'ago'}`
  const part = cut.heldShards === undefined ? '' : 'one data directory of '
  return `backup of ${part}cluster ${escaped(clusterText(origin))} as of ${isoOf(cut.at)} (${age})`
}

/** Reports a backup or a bucket that cannot be used, and rethrows any other error. */
export function refuseBackup(error: unknown, { isJson }: Output): number {
  if (error instanceof BucketError) {
    sayFailure({ code: error.code, detail: error.message }, isJson)
    return error.code === 'bucket-refused' ? CODE.refused : CODE.unavailable
  }
  const isUnreadable = ['EACCES', 'ENOTDIR', 'EISDIR'].some(code => isCode(error, code))
  if (!(error instanceof BackupError || (isUnreadable && error instanceof Error))) throw error
  const code = error instanceof BackupError ? error.code : 'no-backup'
  sayFailure({ code, detail: error.message }, isJson)
  return code === 'no-backup' ? CODE.usage : CODE.refused
}
