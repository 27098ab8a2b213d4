// `shardctl backup check`: reads every byte of a backup and says which moments it can restore. Needs no cluster.

import { statSync } from 'node:fs'
import { bytesText, plural } from '../archive/figures.ts'
import {
  type BackupFile,
  fileAt,
  filesOf,
  isoOf,
  usableChains,
  verify,
} from '../backup/snapshot.ts'
import { backupJson, backupText, meter, pipeAt, refuseBackup } from './backup-source.ts'
import { Progress } from './progress.ts'
import { CODE, type Output, show } from './session.ts'

/** A damaged chain does not hide the intact ones. */
export async function check(output: Output, path: string): Promise<number> {
  let code: number = CODE.ok
  try {
    for (const files of await chainsAt(path)) code = Math.max(code, await checkChain(output, files))
  } catch (error) {
    return refuseBackup(error, output)
  }
  return code
}

async function chainsAt(path: string): Promise<readonly (readonly BackupFile[])[]> {
  const pipe = pipeAt(path)
  if (pipe !== null) return [[pipe]]
  return statSync(path).isFile() ? [[fileAt(path)]] : (await usableChains(path)).map(filesOf)
}

async function checkChain(output: Output, files: readonly BackupFile[]): Promise<number> {
  const progress = new Progress(output)
  try {
    const found = await verify(files, meter(progress, 'verifying')).finally(() => progress.clear())
    const from = isoOf(files[0]?.at ?? found.cut.at)
    const size = `${plural(found.records, 'record')}, ${bytesText(found.bytes)}`
    const cuts = files.length > 1 ? `, ${files.length} cuts since ${from}` : ''
    show(output, { from, ...backupJson(found) }, `ok: ${backupText(found)}: ${size}${cuts}`)
    return CODE.ok
  } catch (error) {
    return refuseBackup(error, output)
  }
}
