// A folder of continuous backups. Each subdirectory is a chain: a full backup, then one file of changes for each later
// cut. Files never change once they have their names, so any tool that copies files can carry the folder.

import { randomBytes } from 'node:crypto'
import { mkdir, readdir, rm, rmdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isCode } from '../../server/credentials/secrets.ts'
import { BackupWriter } from './file-writer.ts'
import type { Cut, Origin } from './records.ts'
import { fileSink, PARTIAL_SUFFIX, syncDirectory } from './sink.ts'

/** `at`: of its cut, ms since 1970. */
export type ChainFile = { readonly path: string; readonly sequence: number; readonly at: number }
/** Its files are ordered by sequence. */
export type Chain = { readonly path: string; readonly files: readonly ChainFile[] }

const CHAIN_NAME = /^\d{8}T\d{6}\.\d{3}Z-[\da-f]{8}$/
const FILE_NAME = /^(\d{8})-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)\.backup$/

export class ChainWriter {
  readonly path: string
  private readonly folder: string
  private readonly origin: Origin
  private readonly recipients: readonly string[]
  private sequence = 0
  private previous: string | null = null

  constructor(folder: string, origin: Origin, recipients: readonly string[] = []) {
    this.folder = folder
    this.recipients = recipients
    this.origin = origin
    this.path = join(folder, `${stampOf(Date.now())}-${randomBytes(4).toString('hex')}`)
  }

  /** The file that follows the last finished one. Only one may be open at a time. */
  async next(): Promise<BackupWriter> {
    if (this.sequence === 0) {
      await mkdir(this.path, { recursive: true, mode: 0o700 })
      await syncDirectory(this.folder)
    }
    const start = join(this.path, String(this.sequence).padStart(8, '0'))
    const file = await fileSink(start, ({ at }) => `${start}-${stampOf(at)}.backup`)
    const commit = async (cut: Cut, checksum: string): Promise<void> => {
      await file.commit(cut, checksum)
      this.sequence += 1
      this.previous = checksum
    }
    const { previous, recipients } = this
    return new BackupWriter({ ...file, commit }, this.origin, { previous, recipients })
  }
}

/** Oldest first, by their names alone. Files and directories with other names are ignored. */
export async function chainsIn(folder: string): Promise<readonly Chain[]> {
  const chains: Chain[] = []
  for (const name of (await readdir(folder)).sort()) {
    if (CHAIN_NAME.test(name)) chains.push(await chainAt(join(folder, name)))
  }
  return chains
}

export async function chainAt(path: string): Promise<Chain> {
  const files = (await readdir(path)).sort().flatMap(name => {
    const at = FILE_NAME.test(name)
      ? Date.parse(name.replace(FILE_NAME, '$2-$3-$4:$5:$6'))
      : Number.NaN
    if (Number.isNaN(at)) return []
    return { path: join(path, name), sequence: Number.parseInt(name, 10), at }
  })
  return { path, files }
}

/** Removes the chains that no moment from `keepFromMs` on needs. Returns how many. */
export async function pruneFolder(folder: string, keepFromMs: number): Promise<number> {
  const chains = await chainsIn(folder)
  const oldestNeeded = chains.findLastIndex(
    ({ files: [first] }) => first?.sequence === 0 && first.at <= keepFromMs,
  )
  const outdated = chains
    .slice(0, Math.max(0, oldestNeeded))
    .filter(({ files }) => files.every(({ at }) => at <= keepFromMs))
  for (const chain of outdated) await removeChain(chain)
  return outdated.length
}

/** Newest file first: what an interruption leaves is still a valid chain. */
async function removeChain({ path, files }: Chain): Promise<void> {
  for (const file of files.toReversed()) await rm(file.path, { force: true })
  for (const name of await readdir(path)) {
    if (name.endsWith(PARTIAL_SUFFIX)) await rm(join(path, name), { force: true })
  }
  try {
    await rmdir(path)
  } catch (error) {
    if (!isCode(error, 'ENOTEMPTY')) throw error
  }
}

/** ISO 8601 without colons, which some file systems forbid. */
function stampOf(ms: number): string {
  return new Date(ms).toISOString().replace(/[-:]/g, '')
}
