// Where the bytes of a backup go. A file gets its name only when it is complete and durable, so a
// backup that fails never replaces an earlier one.

import { randomBytes } from 'node:crypto'
import { constants, openSync, realpathSync, statSync } from 'node:fs'
import { open, stat, unlink } from 'node:fs/promises'
import { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { isCode } from '../../../server/credentials/secrets.ts'
import { invocation } from '../../../server/process/invocation.ts'
import { syncOutput } from '../../../server/process/standard-output.ts'
import { commitDraft, syncAndClose } from '../../../server/storage/atomic-file.ts'
import type { Cut } from './records.ts'

export type Sink = {
  write(bytes: Uint8Array): Promise<void>
  /** Overwrites the first bytes. Absent if the destination cannot seek, as with a pipe. */
  readonly rewriteStart?: (bytes: Uint8Array) => Promise<void>
  commit(cut: Cut, checksum: string): Promise<void>
  discard(): Promise<void>
}

/** Runs a step of a write that is safe to repeat, and repeats it after failures that may pass. */
export type Retry = <T>(step: () => Promise<T>) => Promise<T>

export const NO_RETRY: Retry = step => step()

export const PARTIAL_SUFFIX = '.partial'

const READER_POLL_MS = 50

/**
 * Writes a temporary file beside `path`. `pathOf` gives its final name, in the same directory. The
 * commit is never repeated: after a failed sync, the next may succeed although data is lost.
 */
export async function fileSink(
  path: string,
  pathOf: (cut: Cut) => string = () => path,
  retry = NO_RETRY,
): Promise<Sink> {
  const partial = `${path}.${randomBytes(4).toString('hex')}${PARTIAL_SUFFIX}`
  const file = await retry(() => open(partial, 'wx', 0o600))
  const writeAt = async (bytes: Uint8Array, start: number): Promise<void> => {
    for (let at = 0; at < bytes.length;) {
      at += (await retry(() => file.write(bytes, at, bytes.length - at, start + at))).bytesWritten
    }
  }
  let size = 0
  return {
    write(bytes) {
      size += bytes.length
      return writeAt(bytes, size - bytes.length)
    },
    rewriteStart: bytes => writeAt(bytes, 0),
    async commit(cut) {
      const { dev } = await file.stat()
      await file.close()
      // A volume that was mounted again may be a copy, which lacks the latest writes.
      const found = await retry(() => stat(partial))
      if (found.dev !== dev && found.size !== size) {
        const message = `${partial} is incomplete, because its mount has changed`
        throw Object.assign(new Error(message), { code: 'ESTALE', syscall: 'stat' })
      }
      await commitDraft(partial, pathOf(cut))
    },
    async discard() {
      await file.close()
      await removeFile(partial)
    },
  }
}

/** A missing file is no error. Node's `rm` would report a denied delete as ENOTDIR. */
export async function removeFile(path: string): Promise<void> {
  try {
    await unlink(path)
  } catch (error) {
    if (!isCode(error, 'ENOENT')) throw error
  }
}

/**
 * Opens the sink for a path. A rename would replace a symbolic link, a named pipe or a device, so a
 * link is followed, and the others are written in place.
 */
export function sinkAt(path: string, signal?: AbortSignal): Promise<Sink> {
  const existing = statSync(path, { throwIfNoEntry: false })
  if (existing === undefined) return fileSink(path)
  if (existing.isFile()) return fileSink(realpathSync(path))
  return existing.isFIFO() ? pipeSink(path, signal) : deviceSink(path)
}

async function deviceSink(path: string): Promise<Sink> {
  const file = await open(path, 'w')
  const commit = (): Promise<void> => syncAndClose(file)
  return { write: bytes => file.writeFile(bytes), commit, discard: () => file.close() }
}

/**
 * Opens a named pipe, polling until it has a reader. A blocking open would occupy a thread, and
 * Node cannot exit while a thread is blocked.
 */
async function pipeSink(path: string, signal?: AbortSignal): Promise<Sink> {
  for (;;) {
    try {
      const fd = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK)
      const pipe = new Socket({ fd, readable: false }).on('error', () => undefined)
      const close = async (): Promise<void> => void pipe.destroy()
      return { ...streamSink(pipe, signal), commit: close, discard: close }
    } catch (error) {
      if (!isCode(error, 'ENXIO')) throw error
      await sleep(READER_POLL_MS, undefined, { signal })
    }
  }
}

/** A sink that writes to a stream, and leaves the stream open at the end. */
export function streamSink(stream: Writable, signal?: AbortSignal): Sink {
  const write = (bytes: Uint8Array): Promise<void> =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const onAbort = (): void => reject(signal?.reason)
      signal?.addEventListener('abort', onAbort)
      stream.write(bytes, error => {
        signal?.removeEventListener('abort', onAbort)
        if (error) reject(error)
        else resolve()
      })
    })
  const commit = async (): Promise<void> =>
    stream === invocation().stdout ? syncOutput() : undefined
  return { write, commit, discard: () => Promise.resolve() }
}
