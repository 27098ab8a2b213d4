// `shardctl backup check`: reads every byte of a backup and says which moments it can restore.
// Needs no cluster.

import { bytesText, plural } from '../../cluster-state/format.ts'
import { keyspacesLine } from '../../cluster-state/inventory-text.ts'
import type { Reading } from '../../procedures/backup/file-reader.ts'
import {
  type BackupFile,
  fileAt,
  filesOf,
  isoOf,
  usableChains,
  verify,
} from '../../procedures/backup/snapshot.ts'
import { givenSource, storageOf } from '../../procedures/backup/storage/location.ts'
import { Progress } from '../progress.ts'
import { CODE, type Output, show } from '../session.ts'
import { backupJson, backupText, meter, pipeAt, readingOf, refuseBackup } from './source.ts'

export type CheckFlags = { readonly identity?: readonly string[] }

const NOT_DECRYPTED =
  'encrypted: the checksums and the chain are verified, but only --identity FILE shows that your key opens it'
const NOT_ENCRYPTED = 'not encrypted: --identity was not used, so this does not test your key'

/** Checks each chain at `path`, continuing after a damaged one. Returns the worst exit code. */
export async function check(output: Output, path: string, flags: CheckFlags): Promise<number> {
  const reading = { ...(await readingOf(output, flags.identity)), acceptsSummary: true }
  let code: number = CODE.ok
  try {
    for (const files of await chainsAt(output, path))
      code = Math.max(code, await checkChain(output, files, reading))
  } catch (error) {
    return refuseBackup(error, output)
  }
  return code
}

async function chainsAt(
  output: Output,
  given: string,
): Promise<readonly (readonly BackupFile[])[]> {
  const pipe = await pipeAt(output, given)
  if (pipe !== null) return [[pipe]]
  const path = givenSource(given)
  return (await storageOf(path).isFolder(path))
    ? (await usableChains(path)).map(filesOf)
    : [[fileAt(path)]]
}

async function checkChain(
  output: Output,
  chain: readonly BackupFile[],
  given: Reading,
): Promise<number> {
  const progress = new Progress(output)
  let recordsVerified = true
  const onSummaryOnly = (): void => {
    recordsVerified = false
  }
  let isEncrypted = false
  const onEncrypted = (): void => {
    isEncrypted = true
  }
  const reading = { ...given, onSummaryOnly, onEncrypted }
  const files = chain.map(file => ({ ...file, reading }))
  try {
    const found = await verify(files, meter(progress, 'verifying')).finally(() => progress.clear())
    const from = isoOf(files[0]?.at ?? found.cut.at)
    const count = found.keyRecords === null ? '' : `${plural(found.keyRecords, 'record')}, `
    const size = `${count}${bytesText(found.bytes)}`
    const cuts = files.length > 1 ? `, ${files.length} cuts since ${from}` : ''
    const isKeyUnused = !isEncrypted && (given.identities?.length ?? 0) > 0
    const caveat = isKeyUnused ? `\n${NOT_ENCRYPTED}` : recordsVerified ? '' : `\n${NOT_DECRYPTED}`
    const keyspaces = keyspacesLine(found.inventory)
    const result = { from, ...backupJson(found), recordsVerified, isEncrypted }
    show(output, result, `ok: ${backupText(found)}: ${size}${cuts}${keyspaces}${caveat}`)
    return CODE.ok
  } catch (error) {
    return refuseBackup(error, output)
  }
}
