// An external merge sort that yields the last entry of each key in key order, for more entries than
// fit into memory. Sorted runs go to a scratch file, and a bounded number of them is merged at a
// time.

import { assert } from '../../../server/base/assert.ts'
import { type ByteString, ByteWriter } from '../../../server/base/bytes.ts'
import { ScratchFile } from '../../../server/process/scratch-file.ts'
import {
  type RestoreEntry,
  readEntries,
  writeEntry,
} from '../../../server/shardkv/restore/batch.ts'

/** One sorted run in the scratch file: blocks of entries, each preceded by its length. */
type Run = { readonly start: number; readonly end: number }
type Entries = AsyncGenerator<RestoreEntry, void>

const RUN_BYTES = 16 * 1024 * 1024
/** The memory that an entry takes in addition to its key and value. */
const ENTRY_BYTES = 200
const BLOCK_BYTES = 96 * 1024
const BLOCK_CAPACITY = 128 * 1024
const MERGED_RUNS_MAX = 32

export class SortedEntries {
  private readonly file = new ScratchFile()
  private readonly runBytes: number
  /** The runs in the scratch file, oldest first. */
  private runs: Run[] = []
  private newest = new Map<ByteString, RestoreEntry>()
  private bytes = 0

  constructor(runBytes = RUN_BYTES) {
    this.runBytes = runBytes
  }

  async add(entries: readonly RestoreEntry[]): Promise<void> {
    for (const { key, value, ttlMs } of entries) {
      // Copy the value, because a view would keep its whole block in memory.
      this.newest.set(key, { key, value: value && Buffer.from(value), ttlMs })
      this.bytes += ENTRY_BYTES + key.length + (value?.length ?? 0)
    }
    if (this.bytes < this.runBytes) return
    this.runs.push(await this.write(this.inMemory()))
    this.newest = new Map()
    this.bytes = 0
  }

  /** Yields all entries in key order. Can be called repeatedly. */
  async *all(): Entries {
    while (this.runs.length > MERGED_RUNS_MAX) {
      const longer: Run[] = []
      while (this.runs.length > 0) {
        const some = this.runs.splice(0, MERGED_RUNS_MAX)
        longer.push(await this.write(merged(some.map(run => this.read(run)))))
      }
      this.runs = longer
    }
    yield* merged([...this.runs.map(run => this.read(run)), this.inMemory()])
  }

  close(): Promise<void> {
    return this.file.close()
  }

  private async *inMemory(): Entries {
    yield* [...this.newest.values()].sort((one, other) => (one.key < other.key ? -1 : 1))
  }

  private async write(entries: Entries): Promise<Run> {
    const start = this.file.size
    let block = new ByteWriter(BLOCK_CAPACITY).u32(0)
    const flush = (): Promise<void> => {
      const framed = block.done()
      framed.writeUInt32LE(framed.length - 4)
      block = new ByteWriter(BLOCK_CAPACITY).u32(0)
      return this.file.append(framed)
    }
    for await (const entry of entries) {
      writeEntry(block, entry)
      if (block.size >= BLOCK_BYTES) await flush()
    }
    if (block.size > 4) await flush()
    return { start, end: this.file.size }
  }

  private async *read({ start, end }: Run): Entries {
    for (let at = start; at < end;) {
      const length = (await this.file.read(at, 4)).readUInt32LE()
      const entries = readEntries(await this.file.read(at + 4, length))
      assert(entries !== null, 'the scratch file holds what was written')
      yield* entries
      at += 4 + length
    }
  }
}

/** Merges sorted sources. Among entries with the same key, the later source wins. */
async function* merged(sources: readonly Entries[]): Entries {
  const cursors = await Promise.all(sources.map(async rest => ({ rest, head: await rest.next() })))
  for (;;) {
    let least: RestoreEntry | null = null
    for (const { head } of cursors) {
      if (!head.done && (least === null || head.value.key <= least.key)) least = head.value
    }
    if (least === null) return
    yield least
    for (const cursor of cursors) {
      const { head, rest } = cursor
      if (!head.done && head.value.key === least.key) cursor.head = await rest.next()
    }
  }
}
