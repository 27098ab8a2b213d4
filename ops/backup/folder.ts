// A folder of continuous backups. Each subdirectory is a chain: a full backup, then one file of
// changes for each later cut. Files never change once they have their names, so any tool that
// copies files can carry the folder.

import { createHash, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readdir } from 'node:fs/promises'
import { hostname } from 'node:os'
import { basename, join } from 'node:path'
import { BackupWriter } from './file-writer.ts'
import type { Cut, Origin } from './records.ts'
import { fileSink, syncDirectory } from './sink.ts'

/** One file of a chain. `at` is the time of its cut, ms since 1970. */
export type ChainFile = { readonly path: string; readonly sequence: number; readonly at: number }
/** A chain's directory and its files, ordered by sequence number. */
export type Chain = { readonly path: string; readonly files: readonly ChainFile[] }

const CHAIN_NAME = /^\d{8}T\d{6}\.\d{3}Z-[\da-f]{8}$/
const FILE_NAME = /^(\d{8})-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)\.backup$/
const WRITER = /^\d{8}\.([\da-f]{8})-(\d+)\./

type Naming = {
  /** Public age keys to encrypt to. */
  readonly recipients?: readonly string[] | undefined
  /** The time in the directory's name, which is only informative. */
  readonly at?: number
}

export class ChainWriter {
  readonly path: string
  private readonly folder: string
  private readonly origin: Origin
  private readonly recipients: readonly string[]
  private sequence = 0
  private previous: string | null = null
  private fullPath: string | null = null

  constructor(folder: string, origin: Origin, { recipients = [], at = Date.now() }: Naming = {}) {
    this.folder = folder
    this.recipients = recipients
    this.origin = origin
    this.path = join(folder, `${stampOf(at)}-${randomBytes(4).toString('hex')}`)
  }

  /** Whether the chain's full backup was deleted, without which no later file can be restored. */
  get hasLostFullBackup(): boolean {
    return this.fullPath !== null && !existsSync(this.fullPath)
  }

  /** Opens the file that follows the last finished one. Only one may be open at a time. */
  async next(): Promise<BackupWriter> {
    if (this.sequence === 0) {
      await mkdir(this.path, { recursive: true, mode: 0o700 })
      await syncDirectory(this.folder)
    }
    const start = join(this.path, String(this.sequence).padStart(8, '0'))
    const pathOf = ({ at }: Cut): string => `${start}-${stampOf(at)}.backup`
    const file = await fileSink(`${start}.${hostTag()}-${process.pid}`, pathOf)
    const commit = async (cut: Cut, checksum: string): Promise<void> => {
      await file.commit(cut, checksum)
      this.fullPath ??= pathOf(cut)
      this.sequence += 1
      this.previous = checksum
    }
    const { previous, recipients } = this
    return new BackupWriter({ ...file, commit }, this.origin, { previous, recipients })
  }
}

/** The folder's chains, ordered by name. Entries that are not named like chains are ignored. */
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

/** The process that a `*.partial` file belongs to; null if a release before 0.4.0 wrote it. */
export function writerOf(path: string): { readonly isLocal: boolean; readonly pid: number } | null {
  const [, host, pid] = WRITER.exec(basename(path)) ?? []
  return host === undefined ? null : { isLocal: host === hostTag(), pid: Number(pid) }
}

function hostTag(): string {
  return createHash('sha256').update(hostname()).digest('hex').slice(0, 8)
}

/** ISO 8601 without colons, which some file systems forbid. */
export function stampOf(ms: number): string {
  return new Date(ms).toISOString().replace(/[-:]/g, '')
}
