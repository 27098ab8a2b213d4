// A folder of continuous backups. Each subdirectory is a chain: a full backup, then one file of
// changes for each later cut. Files never change once they have their names, so any tool that
// copies files can carry the folder.

import { randomBytes } from 'node:crypto'
import { BackupWriter, type JobDetails } from './file-writer.ts'
import type { Cut, Origin } from './records.ts'
import { NO_RETRY, type Retry } from './sink.ts'
import { cutNamed, stampOf } from './storage/chain-names.ts'
import { storageOf } from './storage/location.ts'
import type { OpenChain } from './storage/storage.ts'

/** One file of a chain. `at` is the time of its cut, ms since 1970. */
export type ChainFile = {
  readonly path: string
  readonly sequence: number
  readonly at: number
  /** The size, if the folder's listing has it. */
  readonly bytes?: number | undefined
}
/** A chain's directory and its files, ordered by sequence number. */
export type Chain = { readonly path: string; readonly files: readonly ChainFile[] }

const CHAIN_NAME = /^\d{8}T\d{6}\.\d{3}Z-[\da-f]{8}$/

type ChainOptions = JobDetails & {
  /** The time in the directory's name, which is only informative. */
  readonly at?: number
  readonly retry?: Retry
}

export class ChainWriter {
  readonly path: string
  private readonly files: OpenChain
  private readonly origin: Origin
  private readonly details: JobDetails
  private sequence = 0
  private previous: string | null = null
  private fullPath: string | null = null

  constructor(folder: string, origin: Origin, options: ChainOptions = {}) {
    const { at = Date.now(), retry = NO_RETRY, ...details } = options
    this.details = details
    this.origin = origin
    this.path = storageOf(folder).join(folder, `${stampOf(at)}-${randomBytes(4).toString('hex')}`)
    this.files = storageOf(folder).openChain(this.path, retry)
  }

  /** Whether the chain's full backup was deleted, without which no later file can be restored. */
  async hasLostFullBackup(): Promise<boolean> {
    return this.fullPath !== null && (await storageOf(this.path).stat(this.fullPath)) === null
  }

  /** Opens the file that follows the last finished one. Only one may be open at a time. */
  async next(): Promise<BackupWriter> {
    const file = await this.files.create(this.sequence)
    const commit = async (cut: Cut, checksum: string): Promise<void> => {
      await file.commit(cut, checksum)
      this.fullPath ??= file.pathOf(cut)
      this.sequence += 1
      this.previous = checksum
    }
    const { previous, details } = this
    return new BackupWriter({ ...file, commit }, this.origin, { ...details, previous })
  }

  /** Call it after the last file is finished or aborted. Never rejects. */
  close(): Promise<void> {
    return this.files.close()
  }
}

/** The folder's chains, ordered by name. Entries that are not named like chains are ignored. */
export async function chainsIn(folder: string): Promise<readonly Chain[]> {
  const chains: Chain[] = []
  const storage = storageOf(folder)
  for (const name of (await storage.list(folder)).map(entry => entry.name).sort()) {
    if (CHAIN_NAME.test(name)) chains.push(await chainAt(storage.join(folder, name)))
  }
  return chains
}

export async function chainAt(path: string): Promise<Chain> {
  const storage = storageOf(path)
  const sizes = new Map((await storage.list(path)).map(({ name, bytes }) => [name, bytes]))
  const files = [...sizes.keys()].sort().flatMap(name => {
    const cut = cutNamed(name)
    if (cut === null || !sizes.has(cut.holder)) return []
    const { holder, sequence, at } = cut
    return { path: storage.join(path, holder), sequence, at, bytes: sizes.get(holder) }
  })
  return { path, files }
}
