// Measures what a backup job holds: its size, and its first and last restore point.

import type { BackupExtent } from '../../../server/shardmaster/last-backup.ts'
import { chainsIn } from './folder.ts'
import { inspectChains } from './inspection.ts'
import { isBackupOf } from './origin.ts'
import type { Origin } from './records.ts'
import type { FinishedFile } from './source.ts'
import { storageOf } from './storage/location.ts'

/** Another program may delete files, so a folder is read again after this time. */
const RESCAN_MS = 3_600_000

export function extentOfFile({ cut, written }: FinishedFile): BackupExtent {
  return { bytes: written.bytes, from: cut.at, to: cut.at }
}

/**
 * The extent of a continuous backup. A week of cuts is over 100,000 files, too many to read after
 * each cut, so new files are added to the result of the last scan.
 */
export class FolderExtent {
  private readonly folder: string
  private extent: BackupExtent | null = null
  private rescanAt = 0
  private added: FinishedFile[] = []

  constructor(folder: string) {
    this.folder = folder
  }

  add(file: FinishedFile): void {
    // Without calls of `measure`, as under --no-record, the list must not grow.
    if (file.isFull || file.cut.at >= this.rescanAt) this.invalidate()
    this.added = this.rescanAt === 0 ? [file] : [...this.added, file]
  }

  /** Call it after files were deleted. */
  invalidate(): void {
    this.rescanAt = 0
  }

  /** Null if the folder could not be read. Calls must not overlap. */
  async measure(): Promise<BackupExtent | null> {
    const added = this.added.splice(0)
    const last = added.at(-1)
    if (last === undefined) return this.extent
    if (this.extent === null || this.rescanAt === 0) {
      this.rescanAt = last.cut.at + RESCAN_MS
      // Pruning may delete a file during the scan. The next cut scans again.
      this.extent = await scan(this.folder, last.origin, last.cut.at).catch(() => null)
    } else {
      const bytes = added.reduce((sum, { written }) => sum + written.bytes, this.extent.bytes)
      this.extent = { ...this.extent, bytes, to: last.cut.at }
    }
    return this.extent
  }
}

/** Counts this cluster's files up to the cut at `to`. A restore needs a chain's full backup. */
async function scan(folder: string, own: Origin, to: number): Promise<BackupExtent | null> {
  const files = (await inspectChains(await chainsIn(folder)))
    .filter(({ origin, at }) => origin !== null && isBackupOf({ origin, at }, own))
    .flatMap(chain => chain.files.filter(({ at }) => at <= to))
  const from = files.find(({ sequence }) => sequence === 0)?.at
  let bytes = 0
  for (const file of files) {
    const size = file.bytes ?? (await storageOf(folder).stat(file.path))?.bytes
    if (size === undefined) return null
    bytes += size
  }
  return from === undefined ? null : { bytes, from, to }
}
