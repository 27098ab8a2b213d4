// Defragmentation: copies a live store into a new file without free pages. A cursor walks through
// the keys on disk, and later flushes of keys that it has passed are written to both files. No read
// transaction stays open, so the old file can reuse its free pages and does not grow meanwhile.

import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { ByteString } from '../../base/bytes.ts'
import { STORE_KEY_BYTES_MAX } from '../../base/limits.ts'
import type { LmdbBase } from './base.ts'
import { type Flush, FlushWriter } from './flushes.ts'
import { Layer } from './layer.ts'

const END = '\xff'.repeat(STORE_KEY_BYTES_MAX)
const PAGE_ENTRIES = 512
const CHUNK_BYTES = 1024 * 1024
/** Bounds the changes that wait to be written to the new file. */
const BACKLOG_BYTES_MAX = 256 * 1024 * 1024
const BUSY_MS_MAX = 30_000
const POLL_MS = 10
/**
 * The state tree to fill in the new file. Tree 1 is not current there, so it is filled by
 * appending, which leaves full pages.
 */
const TREE = 1

export class Rewrite {
  copiedBytes = 0
  /** The first key that is not yet copied, or null when all are. */
  private cursor: ByteString | null = '\0'
  /** Changes to already copied keys that are not yet written to the new file. */
  private backlog = new Layer()
  private writer: FlushWriter | null = null
  private failure: Error | null = null
  private onSettled = (): void => undefined

  /** Called after `layer` was flushed to the old file. */
  onFlushed(layer: Layer): void {
    for (const [key, value] of layer.entries()) {
      if (this.cursor === null || key < this.cursor) this.backlog.set(key, value)
    }
    if (this.backlog.bytes > BACKLOG_BYTES_MAX) this.abort('writes are faster than the copy')
  }

  abort(reason: string): void {
    this.failure ??= new Error(reason)
    this.onSettled()
  }

  throwIfAborted(): void {
    if (this.failure !== null) throw this.failure
  }

  async copy(base: LmdbBase, target: { dir: string; mapBytes: number }): Promise<void> {
    const { writer } = await FlushWriter.start({
      ...target,
      retryMs: 1_000,
      runs: { isAlways: false, countMax: 1 },
      onCommitted: () => this.onSettled(),
      onMerged: () => undefined,
      onFull: () => this.abort('the disk filled up during the copy'),
      onFailure: error => this.abort(String(error.cause)),
    })
    this.writer = writer
    await this.write(new Layer(), { clear: [TREE], state: null })
    while (this.cursor !== null) {
      await this.write(await this.readChunk(base))
      if (!this.backlog.isEmpty) await this.write(this.takeBacklog())
    }
  }

  /** Waits until `isIdle` holds for the old file's readers or writer; aborts after BUSY_MS_MAX. */
  async until(isIdle: () => boolean): Promise<void> {
    for (let waitedMs = 0; !isIdle(); waitedMs += POLL_MS) {
      if (waitedMs >= BUSY_MS_MAX) this.abort('the store stayed busy, perhaps sending a snapshot')
      this.throwIfAborted()
      await sleep(POLL_MS)
    }
  }

  /** Makes the new file equal to the old one, which must not be flushed to any more. */
  async finish(): Promise<void> {
    await this.write(this.takeBacklog(), { clear: [], state: TREE })
    await this.close()
  }

  async close(): Promise<void> {
    await this.writer?.close()
  }

  private async readChunk(base: LmdbBase): Promise<Layer> {
    const chunk = new Layer()
    while (this.cursor !== null && chunk.bytes < CHUNK_BYTES) {
      this.throwIfAborted()
      const { entries, rest } = base.page({ from: this.cursor, to: END }, PAGE_ENTRIES)
      for (const [key, value] of entries) {
        chunk.set(key, value)
        this.copiedBytes += key.length + value.length
      }
      this.cursor = rest?.from ?? null
      await nextTurn()
    }
    return chunk
  }

  private takeBacklog(): Layer {
    const { backlog } = this
    this.backlog = new Layer()
    return backlog
  }

  private async write(
    layer: Layer,
    trees: Omit<Flush, 'parts'> = { clear: [], state: null },
  ): Promise<void> {
    this.throwIfAborted()
    await new Promise<void>(resolve => {
      this.onSettled = resolve
      this.writer?.send({ parts: [{ state: TREE, layer }], ...trees })
    })
    this.throwIfAborted()
  }
}
