// The store file that a replica is copying from a peer. The file has a temporary name until all
// of it, and the log that goes with it, is durable. The directory then looks as it would after a
// crash that directly follows a snapshot.

import fs from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import type { DataDirectory } from '../../node/identity.ts'
import { DATA_FILE } from '../../storage/lmdb/lmdb-store.ts'
import { syncDirectory } from '../../storage/log/files.ts'
import { openWal } from '../../storage/log/log-writer.ts'
import { checkPinned } from '../../storage/pinned-folder.ts'

export type Folders = Pick<DataDirectory, 'logDir' | 'storeDir'>

const PART = 'copy.part'
/**
 * The size of the first log segment, enough for two small records. A segment of the usual size
 * takes seconds to create.
 */
const SEGMENT_BYTES = 64 * 1024

/** Removes the file of an unfinished copy. One that stays only takes space. */
export function dropPart({ storeDir }: Folders): Promise<void> {
  return fs.promises
    .rm(join(storeDir, PART), { force: true })
    .catch(error => process.emitWarning(error))
}

/** Whether the replica has never stored anything here, and so has promised and accepted nothing. */
export function isUnused({ logDir, storeDir }: Folders): boolean {
  return fs.readdirSync(logDir).length === 0 && !fs.existsSync(join(storeDir, DATA_FILE))
}

export class PartFile {
  bytes = 0
  private readonly folders: Folders
  private readonly file: FileHandle

  private constructor(folders: Folders, file: FileHandle) {
    this.folders = folders
    this.file = file
  }

  get path(): string {
    return join(this.folders.storeDir, PART)
  }

  static async create(folders: Folders): Promise<PartFile> {
    return new PartFile(folders, await open(join(folders.storeDir, PART), 'w', 0o600))
  }

  /**
   * Appends a chunk and syncs it at once. A large unsynced backlog would delay the syncs of other
   * logs on the same disk.
   */
  async append(chunk: Buffer): Promise<void> {
    for (let done = 0; done < chunk.length;) {
      const { bytesWritten } = await this.file.write(chunk, done, null, this.bytes + done)
      done += bytesWritten
    }
    await this.file.datasync()
    this.bytes += chunk.length
  }

  /**
   * Starts the log with these records, then renames the file into place. The log comes first
   * because its records stop a release that does not know the store's cluster version from opening
   * the store (paxos/version-marker.ts).
   */
  async install(records: readonly Uint8Array[]): Promise<void> {
    const { logDir, storeDir } = this.folders
    await this.file.close()
    await beginLog(logDir, records)
    checkPinned(storeDir)
    fs.renameSync(join(storeDir, PART), join(storeDir, DATA_FILE))
    await syncDirectory(storeDir)
  }

  /** Removes the file unless it was installed. */
  async close(): Promise<void> {
    await this.file.close()
    await dropPart(this.folders)
  }
}

async function beginLog(dir: string, records: readonly Uint8Array[]): Promise<void> {
  let durable = 0
  const { wal } = await openWal({
    dir,
    segmentBytes: SEGMENT_BYTES,
    header: () => [],
    onDurable: upTo => {
      durable = upTo
    },
    onFailure: () => undefined, // detected below: no record becomes durable
  })
  for (const record of records) wal.append(record, 0)
  await wal.close()
  if (durable < records.length) throw new Error('the log cannot be written')
}
