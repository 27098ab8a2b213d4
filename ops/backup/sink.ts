// Where the bytes of a backup go. A file gets its name only when it is complete and durable, so a backup that fails
// never replaces an earlier one.

import { randomBytes } from 'node:crypto'
import { open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Writable } from 'node:stream'
import type { Cut } from './records.ts'

export type Sink = {
  write(bytes: Uint8Array): Promise<void>
  commit(cut: Cut, checksum: string): Promise<void>
  discard(): Promise<void>
}

export const PARTIAL_SUFFIX = '.partial'

/** Writes beside `path`. `pathOf` gives the final name, in the same directory. */
export async function fileSink(
  path: string,
  pathOf: (cut: Cut) => string = () => path,
): Promise<Sink> {
  const partial = `${path}.${randomBytes(4).toString('hex')}${PARTIAL_SUFFIX}`
  const file = await open(partial, 'wx', 0o600)
  return {
    write: bytes => file.writeFile(bytes),
    async commit(cut) {
      await file.sync()
      await file.close()
      await rename(partial, pathOf(cut))
      await syncDirectory(dirname(path))
    },
    async discard() {
      await file.close()
      await rm(partial, { force: true })
    },
  }
}

/** For a named pipe or a device, which a rename would replace. */
export async function deviceSink(path: string): Promise<Sink> {
  const file = await open(path, 'w')
  const close = (): Promise<void> => file.close()
  return { write: bytes => file.writeFile(bytes), commit: close, discard: close }
}

/** Leaves the stream open. */
export function streamSink(stream: Writable): Sink {
  const write = (bytes: Uint8Array): Promise<void> =>
    new Promise((resolve, reject) => {
      stream.write(bytes, error => (error ? reject(error) : resolve()))
    })
  const nothing = (): Promise<void> => Promise.resolve()
  return { write, commit: nothing, discard: nothing }
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}
