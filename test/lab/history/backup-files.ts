// Reads real backups for the history checker.

import { createReadStream } from 'node:fs'
import { readBackup } from '../../../ops/procedures/backup/file-reader.ts'
import { chainsIn } from '../../../ops/procedures/backup/folder.ts'
import { type Contents, Replay } from './backups.ts'

/** `at`: this machine's wall time, ms. */
export type CutInFile = { readonly path: string; readonly at: number; readonly contents: Contents }

/** Of a full backup and the files that continue it. Throws unless all are whole. */
export async function cutsInFiles(paths: readonly string[]): Promise<CutInFile[]> {
  const replay = new Replay()
  const cuts: CutInFile[] = []
  for (const path of paths) {
    for await (const part of readBackup(createReadStream(path), path)) {
      if (part.type === 'records') replay.apply(part.records)
      if (part.type === 'cut')
        cuts.push({
          path,
          at: part.cut.localAt ?? part.cut.at,
          contents: replay.contentsAt(part.cut),
        })
    }
  }
  return cuts
}

export async function cutsInFolder(folder: string): Promise<CutInFile[]> {
  const cuts: CutInFile[] = []
  for (const { files } of await chainsIn(folder)) {
    cuts.push(...(await cutsInFiles(files.map(({ path }) => path))))
  }
  return cuts
}
