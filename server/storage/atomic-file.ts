// Replaces files atomically and durably: a draft is written and synced, then renamed, and the folder
// is synced. A reader, and a start after a power cut, find the old content or the new one.

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isOutOfRoom } from './log/files.ts'
import { checkPinned } from './pinned-folder.ts'
import { reservedBytes, shrinkReserve } from './reserve-file.ts'

export type ReplaceOptions = {
  /** The exact permissions, or those of any new file. By default only the owner has access. */
  readonly mode?: number | 'umask'
  /**
   * Whether several processes may write the file at once. Each then has a draft of its own, which a
   * crash leaves behind. Otherwise the draft is `NAME.new`, which the next write takes over.
   */
  readonly isShared?: boolean
}

export type BackgroundOptions = {
  /** The data directory whose reserve file makes room on a full disk. */
  readonly reserveIn?: string
  /** Called before each change. It throws to abandon the write. */
  readonly check?: () => void
}

/** The space that each retry frees from the reserve file. */
const RELEASED_BYTES = 64 * 1024
/** Most devices, and folders on SMB and some FUSE file systems, cannot be synced. */
const SYNC_UNSUPPORTED: readonly unknown[] = ['EINVAL', 'ENOTSUP', 'ENOSYS']

/**
 * Background writes take turns in a quarter of the thread pool. A stalled disk keeps each thread
 * that writes to it, and host names are resolved in the same pool.
 */
const lanes: Promise<unknown>[] = Array.from(
  { length: Math.ceil((Number(process.env.UV_THREADPOOL_SIZE) || 4) / 4) },
  () => Promise.resolve(),
)

/** Blocks for two syncs, so a process that can work without its disk uses `replaceInBackground`. */
export function replaceFile(
  path: string,
  content: string | Uint8Array,
  { mode, isShared = false }: ReplaceOptions = {},
): void {
  const draft = isShared ? uniqueDraft(path) : `${path}.new`
  try {
    writeDraft(draft, content, mode)
    moveFile(draft, path)
  } finally {
    if (isShared) fs.rmSync(draft, { force: true })
  }
}

/** `replaceFile` in a data directory, whose reserve file lets a process start on a full disk. */
export function replaceDataFile(dir: string, name: string, text: string): void {
  for (;;) {
    try {
      return replaceFile(join(dir, name), text)
    } catch (error) {
      if (!makeRoom(dir, error)) throw error
    }
  }
}

/**
 * Replaces private files (path → text) in order, without blocking. All drafts are written first, so
 * a full disk changes none of the files. A caller has at most one such call in flight for a path.
 */
export function replaceInBackground(
  files: Readonly<Record<string, string>>,
  options: BackgroundOptions = {},
): Promise<void> {
  const replace = async (): Promise<void> => {
    for (const [path, text] of Object.entries(files))
      await writeDraftInBackground(`${path}.new`, text, options)
    for (const path of Object.keys(files)) {
      options.check?.()
      await renameDraft(`${path}.new`, path)
    }
  }
  const done = Promise.resolve(lanes.shift()).then(replace)
  lanes.push(done.catch(() => undefined))
  return done
}

/** Creates a private file unless it exists. Of several processes that do so at once, one wins. */
export function createFile(path: string, text: string): void {
  const draft = uniqueDraft(path)
  try {
    writeDraft(draft, text, undefined)
    fs.linkSync(draft, path)
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error
  } finally {
    fs.rmSync(draft, { force: true })
  }
  syncFolder(dirname(path))
}

/** Renames a durable file within its folder. */
export function moveFile(from: string, to: string): void {
  checkPinned(to)
  fs.renameSync(from, to)
  syncFolder(dirname(to))
}

/** Gives a draft that the caller has written its final name, without blocking. */
export async function commitDraft(draft: string, path: string): Promise<void> {
  const file = await fs.promises.open(draft, 'r+')
  await file.sync().finally(() => file.close())
  await renameDraft(draft, path)
}

async function renameDraft(draft: string, path: string): Promise<void> {
  checkPinned(path)
  await fs.promises.rename(draft, path)
  await syncAndClose(await fs.promises.open(dirname(path), 'r'))
}

/** Syncs a folder or a device, if it supports that. */
export function syncAndClose(file: FileHandle): Promise<void> {
  return file
    .sync()
    .catch(ignoreUnsupported)
    .finally(() => file.close())
}

/** Makes the names in a folder durable. */
export function syncFolder(dir: string): void {
  const folder = fs.openSync(dir, 'r')
  try {
    fs.fsyncSync(folder)
  } catch (error) {
    ignoreUnsupported(error)
  } finally {
    fs.closeSync(folder)
  }
}

function writeDraft(
  draft: string,
  content: string | Uint8Array,
  mode: ReplaceOptions['mode'],
): void {
  checkPinned(draft)
  if (isLeftOver(draft)) fs.unlinkSync(draft)
  const file = fs.openSync(draft, 'w', mode === 'umask' ? 0o666 : 0o600)
  try {
    if (typeof mode === 'number') fs.fchmodSync(file, mode)
    fs.writeFileSync(file, content)
    fs.fsyncSync(file)
  } catch (error) {
    throw withPath(error, draft)
  } finally {
    fs.closeSync(file)
  }
}

async function writeDraftInBackground(
  draft: string,
  text: string,
  { reserveIn, check }: BackgroundOptions,
): Promise<void> {
  for (;;) {
    check?.()
    checkPinned(draft)
    try {
      if (isLeftOver(draft)) await fs.promises.unlink(draft)
      return await fs.promises.writeFile(draft, text, { mode: 0o600, flush: true })
    } catch (error) {
      if (reserveIn === undefined || !makeRoom(reserveIn, error)) throw withPath(error, draft)
    }
  }
}

/** A leftover would pass on its permissions. */
function isLeftOver(draft: string): boolean {
  return fs.lstatSync(draft, { throwIfNoEntry: false })?.isFile() === true
}

/** Returns whether a write that has failed with this error is worth repeating. */
function makeRoom(dir: string, error: unknown): boolean {
  return isOutOfRoom(error) && shrinkReserve(dir, reservedBytes(dir) - RELEASED_BYTES)
}

/** Node names no path in the errors of calls on an open file. */
export function withPath(error: unknown, path: string): unknown {
  if (!(error instanceof Error) || 'path' in error) return error
  return Object.assign(error, { path, message: `${error.message} '${path}'` })
}

function uniqueDraft(path: string): string {
  return `${path}.${process.pid}.${randomBytes(4).toString('hex')}`
}

function ignoreUnsupported(error: unknown): void {
  if (!SYNC_UNSUPPORTED.includes(codeOf(error))) throw error
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : null
}
