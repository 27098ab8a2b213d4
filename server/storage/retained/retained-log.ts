// The retained log: decided values that are kept on disk only for lagging peers. It is a cache
// beside the write-ahead log. Nothing waits for its writes and no restart replays it, so after any
// damage or failure it just gives up the affected slots and all before them.

import { existsSync } from 'node:fs'
import { type FileHandle, mkdir, open, rm } from 'node:fs/promises'
import { assert } from '../../base/assert.ts'
import type { RetainedLog } from '../../base/catch-up-io.ts'
import type { Slot } from '../../base/contract.ts'
import { ENTRY_OVERHEAD_BYTES } from '../../base/limits.ts'
import { isOutOfRoom } from '../log/files.ts'
import { checkPinned } from '../pinned-folder.ts'
import { BLOCK_BYTES, encodeBlocks, LENGTH_BYTES, readBlocks } from './blocks.ts'
import { type Folder, findFiles, newFile, type RetainedFile, sealFile } from './files.ts'

export type RetainedLogOptions = Folder & {
  /** The last slot that the store has applied. */
  readonly applied: Slot
  /** Reports why slots were given up early. */
  readonly onLoss: (error: unknown) => void
}

/** `wantedBytes` may be exceeded for pinned slots, `roomBytes` never. */
export type Retention = { readonly wantedBytes: number; readonly roomBytes: number }

const MIB = 1024 * 1024
/** A file is sealed at an eighth of the log's size, within these bounds. */
const FILE_BYTES = { min: BLOCK_BYTES, max: 4 * MIB }
/** The most bytes that wait for a slow disk. */
const PENDING_BYTES_MAX = 64 * MIB
/** After a failed write, nothing is retained for this long. */
const RETRY_MS = 10_000

/** Never rejects: a log that cannot be read starts empty. */
export async function openRetainedLog(options: RetainedLogOptions): Promise<DiskRetainedLog> {
  try {
    return new DiskRetainedLog(options, await findFiles(options, options.applied))
  } catch (error) {
    options.onLoss(error)
    await rm(options.dir, { recursive: true, force: true }).catch(options.onLoss)
    return new DiskRetainedLog(options, [])
  }
}

export class DiskRetainedLog implements RetainedLog {
  first: Slot
  last: Slot
  /** The size of the files. */
  bytes: number
  roomBytes: number
  private wantedBytes: number
  private readonly options: RetainedLogOptions
  /** Oldest first. Files that begin below `first` are about to be deleted. */
  private readonly files: RetainedFile[]
  private active: { readonly file: RetainedFile; readonly handle: FileHandle } | null = null
  /** The unwritten values, which end at `last`. */
  private pending: Uint8Array[] = []
  private pendingBytes = 0
  private pinned = Number.POSITIVE_INFINITY
  /** Where the last read has ended, which is where the next one usually begins. */
  private cursor: { readonly file: RetainedFile; readonly slot: Slot; readonly at: number } | null =
    null
  /** The end of the queue of file operations, which run one at a time. Never rejects. */
  private queue: Promise<unknown> = Promise.resolve()
  private isFlushQueued = false
  private retryAt = 0
  private isHalted = false

  constructor(options: RetainedLogOptions, files: RetainedFile[]) {
    this.options = options
    this.files = files
    this.first = files[0]?.first ?? 1
    this.last = files.at(-1)?.last ?? 0
    this.bytes = files.reduce((sum, file) => sum + file.bytes, 0)
    this.roomBytes = this.bytes
    this.wantedBytes = this.bytes
  }

  get slots(): number {
    return this.last + 1 - this.first
  }

  append(slot: Slot, value: Uint8Array): void {
    assert(slot > this.last, 'a slot is retained once', slot)
    if (this.pendingBytes > PENDING_BYTES_MAX) this.onFailure(new Error('the disk is too slow'))
    if (this.limitFor(slot) === 0) return this.restartAt(slot + 1)
    if (slot > this.last + 1) this.restartAt(slot)
    this.last = slot
    this.pending.push(value)
    this.pendingBytes += LENGTH_BYTES + value.length
    if (this.pendingBytes >= BLOCK_BYTES) this.flush()
  }

  pin(slot: Slot): void {
    this.pinned = slot
  }

  /** Sets the limits, and deletes what exceeds them. Call it periodically. */
  limit({ wantedBytes, roomBytes }: Retention): void {
    this.wantedBytes = wantedBytes
    this.roomBytes = performance.now() < this.retryAt ? 0 : roomBytes
    if (this.surplusFile() !== null) this.flush()
  }

  /** Gives up all slots, and resolves when their space is free. */
  async clear(): Promise<void> {
    this.restartAt(this.last + 1)
    await this.queue
  }

  /** Starts to write the appended values, and to delete surplus files. */
  flush(): void {
    if (this.isFlushQueued) return
    this.isFlushQueued = true
    this.queue = this.queue.then(async () => {
      this.isFlushQueued = false
      try {
        await this.trim()
        await this.write()
        await this.trim()
      } catch (error) {
        this.onFailure(error)
      }
    })
  }

  /** The values from slot `from` on, up to the block that reaches `bytes`; none if they are lost. */
  read(from: Slot, bytes: number): Promise<readonly Uint8Array[]> {
    this.flush()
    const reading = this.queue.then(() => this.readFiles(from, bytes))
    this.queue = reading
    return reading
  }

  /** Changes no file from here on. `close` must follow. */
  halt(): void {
    this.isHalted = true
  }

  async close(): Promise<void> {
    this.flush()
    await this.queue
    this.halt()
    await this.queue
    await this.closeActive().catch(this.options.onLoss)
  }

  private limitFor(slot: Slot): number {
    return slot >= this.pinned ? this.roomBytes : Math.min(this.wantedBytes, this.roomBytes)
  }

  private restartAt(slot: Slot): void {
    this.first = slot
    this.last = slot - 1
    this.pending.length = 0
    this.pendingBytes = 0
    if (this.files.length > 0) this.flush()
  }

  private onFailure(error: unknown): void {
    const now = performance.now()
    if (now >= this.retryAt) this.options.onLoss(error)
    this.retryAt = now + RETRY_MS
    this.roomBytes = 0
    this.restartAt(this.last + 1)
  }

  private surplusFile(): RetainedFile | null {
    const [oldest] = this.files
    if (oldest === undefined || this.isHalted) return null
    return oldest.first < this.first || this.bytes > this.limitFor(oldest.last) ? oldest : null
  }

  private async trim(): Promise<void> {
    for (let file = this.surplusFile(); file !== null; file = this.surplusFile()) {
      this.files.shift()
      this.bytes -= file.bytes
      this.first = Math.max(this.first, file.last + 1)
      if (this.active?.file === file) await this.closeActive()
      checkPinned(file.path)
      await rm(file.path, { force: true })
    }
  }

  private async write(): Promise<void> {
    const { pending, last } = this
    if (pending.length === 0 || this.isHalted) return
    this.pending = []
    this.pendingBytes = 0
    const first = last + 1 - pending.length
    const parts = encodeBlocks(first, pending)
    const bytes = parts.reduce((sum, part) => sum + part.length, 0)
    if (this.active?.file.last !== first - 1) await this.closeActive()
    this.active ??= await this.create(first)
    const { file, handle } = this.active
    const { bytesWritten } = await handle.writev(parts, file.bytes)
    if (bytesWritten < bytes) throw new Error('the disk is full')
    file.last = last
    file.bytes += bytes
    this.bytes += bytes
    if (file.bytes < Math.min(FILE_BYTES.max, Math.max(FILE_BYTES.min, this.bytes / 8))) return
    // A large unsynced backlog would delay the write-ahead log's syncs. A small log needs no sync,
    // and under heavy writes its files are deleted before they reach the disk.
    if (this.bytes >= 8 * FILE_BYTES.max) await handle.datasync()
    await this.closeActive()
    if (!this.isHalted) await sealFile(this.options, file)
  }

  private async create(first: Slot): Promise<{ file: RetainedFile; handle: FileHandle }> {
    const { dir } = this.options
    checkPinned(dir)
    if (!existsSync(dir)) await mkdir(dir, { mode: 0o700 })
    const file = newFile(this.options, first)
    const handle = await open(file.path, 'w', 0o600)
    this.files.push(file)
    return { file, handle }
  }

  private async closeActive(): Promise<void> {
    const { active } = this
    this.active = null
    await active?.handle.close()
  }

  private async readFiles(from: Slot, bytes: number): Promise<readonly Uint8Array[]> {
    const chunk: Chunk = { values: [], next: from, missingBytes: bytes }
    for (const file of this.files) {
      if (chunk.missingBytes <= 0 || chunk.next < Math.max(this.first, file.first)) break
      if (chunk.next > file.last || this.isHalted) continue
      try {
        await this.readFile(file, chunk)
      } catch (error) {
        if (isOutOfRoom(error)) break
        this.options.onLoss(error)
        this.first = Math.max(this.first, file.last + 1)
        this.flush()
      }
    }
    return chunk.values
  }

  private async readFile(file: RetainedFile, chunk: Chunk): Promise<void> {
    const { cursor } = this
    const offset = cursor?.file === file && cursor.slot <= chunk.next ? cursor.at : 0
    for await (const { first, values, end } of readBlocks(file.path, offset)) {
      if (first > chunk.next) break
      for (const value of values.slice(chunk.next - first, file.last + 1 - first)) {
        chunk.values.push(value)
        chunk.next += 1
        chunk.missingBytes -= value.length + ENTRY_OVERHEAD_BYTES
      }
      this.cursor = { file, slot: chunk.next, at: end }
      if (chunk.missingBytes <= 0 || chunk.next > file.last) return
    }
    throw new Error(`${file.path} is damaged at slot ${chunk.next}`)
  }
}

/** The result of a read so far. `next` is the slot after its values. */
type Chunk = { readonly values: Uint8Array[]; next: Slot; missingBytes: number }
