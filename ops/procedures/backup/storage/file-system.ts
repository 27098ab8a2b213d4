// Backups in this machine's file system.

import { createReadStream, existsSync, realpathSync, statSync } from 'node:fs'
import { link, mkdir, readdir, realpath, rename, rmdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isCode } from '../../../../server/credentials/secrets.ts'
import { syncFolder } from '../../../../server/storage/atomic-file.ts'
import { isOutOfRoom } from '../../../../server/storage/log/files.ts'
import type { Cut } from '../records.ts'
import { fileSink, type Retry, removeFile, sinkAt } from '../sink.ts'
import { datedName, partialStem } from './chain-names.ts'
import type { OpenChain, Storage } from './storage.ts'

/** Several frames, since one that lies within a single read needs no copy. */
const READ_BYTES = 1024 * 1024

export const FILE_SYSTEM: Storage = {
  pruneEveryMs: 60_000,
  now: () => Date.now(),
  prepareWrites: () => Promise.resolve(),
  mayPass: isOutOfRoom,
  join,
  resolve: path => realpathSync(path),
  isFolder: async path => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true,
  async stat(path) {
    try {
      const stats = await stat(path)
      return stats.isFile() ? { bytes: stats.size, modifiedAt: stats.mtimeMs } : null
    } catch (error) {
      if (isCode(error, 'ENOENT')) return null
      throw error
    }
  },
  list: async folder => (await readdir(folder)).map(name => ({ name })),
  read: path => createReadStream(path, { highWaterMark: READ_BYTES }),
  create: sinkAt,
  openChain,
  async keep({ from, to }) {
    // A hard link leaves the file in place if the new backup fails after all. FAT and some network
    // file systems have no links, so the file is renamed there.
    await link(from, to).catch(() => rename(from, to))
    syncFolder(dirname(from))
  },
  async remove(paths) {
    for (const path of paths) await removeFile(path)
  },
  removePartial: removeFile,
  async removeIfEmpty(folder) {
    try {
      await rmdir(folder)
    } catch (error) {
      if (!isCode(error, 'ENOTEMPTY')) throw error
    }
  },
}

function openChain(path: string, retry: Retry): OpenChain {
  return {
    async create(sequence) {
      if (sequence === 0) {
        await retry(() => mkdir(path, { recursive: true, mode: 0o700 }))
        syncFolder(dirname(path))
      }
      const pathOf = ({ at }: Cut): string => join(path, datedName(sequence, at, 'backup'))
      return { ...(await fileSink(join(path, partialStem(sequence)), pathOf, retry)), pathOf }
    },
    async close() {
      // Removing the directory fails, as it should, if a file was completed.
      await Promise.allSettled([rmdir(path)])
    },
  }
}

/** Whether the file system has a file or a folder at this path. */
export function existsLocally(path: string): boolean {
  return existsSync(path)
}

/** The device of the file system that holds the path; null if the path is out of reach. */
export function deviceOf(path: string): Promise<number | null> {
  return stat(path).then(
    ({ dev }) => dev,
    () => null,
  )
}

/** The path without links; null if it is out of reach. */
export function realPathOf(path: string): Promise<string | null> {
  return realpath(path).catch(() => null)
}
