// `shardctl backup FILE --dir PATH`: a backup of a stopped or quarantined data directory, without a
// cluster.

import { resolve, sep } from 'node:path'
import { invocation } from '../../../server/process/invocation.ts'
import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import { bytesText, plural } from '../../cluster-state/format.ts'
import { keyspacesJson, keyspacesLine } from '../../cluster-state/inventory-text.ts'
import { originOfDirectory, writeDirectory } from '../../procedures/backup/directory.ts'
import { BackupWriter } from '../../procedures/backup/file-writer.ts'
import { storageOf } from '../../procedures/backup/storage/location.ts'
import { saveDirectory } from '../data-directory.ts'
import { type Output, say, show, UsageError } from '../session.ts'
import { type BackupFlags, fileOf, givenRecipients } from './backup.ts'
import { refuseBackup, sayWarning } from './source.ts'

export async function backupDirectory(
  output: Output,
  given: string | undefined,
  flags: BackupFlags & { readonly dir: string },
): Promise<number> {
  const path = fileOf(given, flags)
  const isPiped = path === '-'
  const writing = { recipients: await givenRecipients(flags) }
  return saveDirectory(output, flags.dir, async state => {
    if (!isPiped) await checkDestination(output, path, state.dir)
    const origin = originOfDirectory(state)
    const file = isPiped
      ? BackupWriter.toStream(invocation().stdout, origin, writing)
      : await BackupWriter.toFile(path, origin, writing)
    const written = await writeDirectory(state, file).finally(() => file.abort())
    const { shards, inventory } = state
    const result = { file: path, ...written, shards, ...keyspacesJson(inventory.keyspaces) }
    const size = `${plural(written.keyRecords, 'record')}, ${bytesText(written.bytes)}`
    const what = shards.length === 0 ? 'no shards' : `shards ${ranges(shards)}`
    const text = `backed up ${what} of ${flags.dir}: ${size}${keyspacesLine(inventory)}`
    if (isPiped) say(output.isJson ? JSON.stringify(result) : text)
    else show(output, result, `${text}\nwrote ${path}`)
    return null
  }).catch(error => refuseBackup(error, output))
}

/** An earlier file may be all that is left of another directory. */
async function checkDestination(output: Output, path: string, dir: string): Promise<void> {
  if (isWithin(path, dir))
    throw new UsageError(`${path} would be removed with the directory: give a file outside it`)
  const storage = storageOf(path)
  const onWarning = (text: string): void => sayWarning(output, text)
  await storage.prepareWrites(path, { signal: new AbortController().signal, onWarning })
  if ((await storage.stat(path))?.bytes)
    throw new UsageError(`${path} exists: give each directory its own file`)
}

function isWithin(path: string, dir: string): boolean {
  return resolve(path).startsWith(resolve(dir) + sep)
}
