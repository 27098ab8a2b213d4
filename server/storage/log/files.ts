// The file operations that the log needs, all in one folder and by plain file name. Tests
// substitute a disk that is full, fails, writes short or loses power.

import fs from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { checkPinned } from '../pinned-folder.ts'

/** A folder of log files. A failed operation throws, or rejects with, an error with a `code`. */
export interface WalFiles {
  list(): readonly string[]
  /** Opens for reading and writing. `create` fails if the file exists. */
  open(name: string, mode: 'create' | 'existing'): number
  size(fd: number): number
  /** Fills `buffer` from `position`. The read is short only at the end of the file. */
  read(fd: number, buffer: Uint8Array, position: number): Promise<number>
  /**
   * Writes some or all of `buffer`, blocking, and returns the byte count. Nothing is durable before
   * a sync.
   */
  writeNow(fd: number, buffer: Uint8Array, position: number): number
  /** Like `writeNow`, but in the thread pool. */
  write(fd: number, buffer: Uint8Array, position: number): Promise<number>
  /**
   * Calls fdatasync, blocking. After an error the file's content is unknown, so the call must not
   * be retried.
   */
  syncNow(fd: number): void
  /** Like `syncNow`, but in the thread pool. */
  sync(fd: number): Promise<void>
  truncate(fd: number, length: number): void
  close(fd: number): void
  rename(from: string, to: string): void
  remove(name: string): void
  /** Makes what was created, renamed and removed so far durable. */
  syncDirectory(): Promise<void>
}

const read = promisify(fs.read)
const write = promisify(fs.write)
const sync = promisify(fs.fdatasync)
const syncAll = promisify(fs.fsync)

/** Implements WalFiles on Node's file system. */
export function nodeWalFiles(folder: string): WalFiles {
  const at = (name: string): string => {
    checkPinned(folder)
    return path.join(folder, name)
  }
  return {
    list: () => fs.readdirSync(folder),
    open: (name, mode) => fs.openSync(at(name), mode === 'create' ? 'wx+' : 'r+', 0o600),
    size: fd => fs.fstatSync(fd).size,
    read: async (fd, buffer, position) =>
      (await read(fd, buffer, 0, buffer.length, position)).bytesRead,
    writeNow: (fd, buffer, position) => fs.writeSync(fd, buffer, 0, buffer.length, position),
    write: async (fd, buffer, position) =>
      (await write(fd, buffer, 0, buffer.length, position)).bytesWritten,
    syncNow: fd => fs.fdatasyncSync(fd),
    sync,
    truncate: (fd, length) => fs.ftruncateSync(fd, length),
    close: fd => fs.closeSync(fd),
    rename: (from, to) => fs.renameSync(at(from), at(to)),
    remove: name => fs.unlinkSync(at(name)),
    syncDirectory: () => syncDirectory(folder),
  }
}

/** Makes a folder's entries durable: a file's own sync does not cover its name. */
export async function syncDirectory(folder: string): Promise<void> {
  const fd = fs.openSync(folder, 'r')
  try {
    await syncAll(fd)
  } finally {
    fs.closeSync(fd)
  }
}

/** Writes all of `buffer`: a write may be short without an error, on a disk that is nearly full. */
export async function writeFully(
  files: WalFiles,
  fd: number,
  buffer: Uint8Array,
  position: number,
): Promise<void> {
  for (let done = 0; done < buffer.length;) {
    const count = await files.write(fd, buffer.subarray(done), position + done)
    done += assertProgress(count)
  }
}

/** The blocking form of `writeFully`. */
export function writeFullyNow(
  files: WalFiles,
  fd: number,
  buffer: Uint8Array,
  position: number,
): void {
  for (let done = 0; done < buffer.length;) {
    done += assertProgress(
      files.writeNow(fd, done === 0 ? buffer : buffer.subarray(done), position + done),
    )
  }
}

/** Whether the error is a shortage that may pass: of disk space, quota or file descriptors. */
export function isOutOfRoom(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : null
  return code === 'ENOSPC' || code === 'EDQUOT' || code === 'EMFILE' || code === 'ENFILE'
}

function assertProgress(count: number): number {
  if (count > 0) return count
  throw Object.assign(new Error('a write of the log made no progress'), { code: 'ENOSPC' })
}
