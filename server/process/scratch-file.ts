// A temporary file without a name, so that no copy of the data is left behind, however the process
// ends.

import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { collectAfter } from './young-garbage.ts'

const CHUNK_BYTES = 256 * 1024

export class ScratchFile {
  size = 0
  private file: FileHandle | null = null

  /** Appends bytes, creating the file on first use. Calls must not overlap. */
  async append(bytes: Uint8Array): Promise<void> {
    try {
      this.file ??= await openUnnamed()
      await this.file.writeFile(bytes)
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause)
      const hint = 'set TMPDIR to a directory with enough space'
      throw new Error(`cannot write a temporary file in ${tmpdir()}: ${reason}; ${hint}`, { cause })
    }
    this.size += bytes.length
  }

  async read(offset: number, length: number): Promise<Buffer> {
    collectAfter(length)
    const read = await this.file?.read(Buffer.allocUnsafe(length), 0, length, offset)
    if (read?.bytesRead === length) return read.buffer
    throw new Error(`a temporary file in ${tmpdir()} is shorter than it was written`)
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < this.size; at += CHUNK_BYTES) {
      yield await this.read(at, Math.min(CHUNK_BYTES, this.size - at))
    }
  }

  async close(): Promise<void> {
    await this.file?.close()
  }
}

async function openUnnamed(): Promise<FileHandle> {
  const path = join(tmpdir(), `shardctl-${randomUUID()}`)
  const file = await open(path, 'wx+', 0o600)
  await rm(path)
  return file
}
