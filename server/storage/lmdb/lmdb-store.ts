// The disk store: an LMDB file, with the newest changes in memory above it (layers.ts). A
// transaction does not write to disk. Changes are flushed in the background by a writer thread,
// each flush as one LMDB transaction. A crash leaves the state as of some flush. The log has the
// rest, because it is trimmed only up to a completed `flush`.

import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { assert } from '../../base/assert.ts'
import type { StoreCursor, StoreRange, StoreReader, StoreTransaction } from '../../base/store.ts'
import { syncFolder } from '../atomic-file.ts'
import { DurableStore } from '../durable-store.ts'
import { writeInPlace } from '../in-place.ts'
import { syncDirectory } from '../log/files.ts'
import { checkPinned } from '../pinned-folder.ts'
import { LmdbBase } from './base.ts'
import {
  DATA_FILE,
  holdFile,
  type LmdbFile,
  mapBytesFor,
  openLmdbFile,
  type RunOptions,
} from './file.ts'
import { type Flush, FlushWriter } from './flushes.ts'
import { FileImage } from './image.ts'
import { Layers } from './layers.ts'
import { type StoreSpace, spaceOf } from './reserve-space.ts'
import { Rewrite } from './rewrite.ts'
import { RunIndex } from './run-index.ts'
import type { WriterThreads } from './writer-threads.ts'

export { DATA_FILE } from './file.ts'
export { FILE_FORM, type FileImage } from './image.ts'
export { ReadOnlyStore } from './read-only-store.ts'
export type { StoreSpace } from './reserve-space.ts'
export { WriterThreads } from './writer-threads.ts'

export type LmdbStoreOptions = {
  /** The store has failed and nothing more becomes durable. The process must stop. Called once. */
  readonly onFailure: (error: Error) => void
  /** Called when a flush begins. */
  readonly onFlushing?: () => void
  /** Called after each flush, for metrics. */
  readonly onFlush?: (flush: { readonly ms: number; readonly bytes: number }) => void
  /** Called after each flush that failed for lack of disk space, for metrics. */
  readonly onFull?: () => void
  /** The threads that the stores of a host share. Default: a thread of its own. */
  readonly threads?: WriterThreads
  /** The initial size of the file's map. By default it follows the file's size. */
  readonly mapBytes?: number
  /** Unflushed bytes that trigger a flush; default 8 MiB. */
  readonly flushBytes?: number
  /** Unflushed keys that trigger a flush; default 16,384. */
  readonly flushKeys?: number
  /** Unflushed bytes at which the store is backlogged until a flush ends; default 32 MiB. */
  readonly layerBytesMax?: number
  /** The delay before retrying on a full disk; default 1,000 ms. */
  readonly retryMs?: number
  /**
   * Decides when flushes are written as sorted runs instead of into the tree, and when those runs
   * are compacted (runs.ts).
   */
  readonly runs?: Partial<RunOptions>
}

/** Another replica's file, open and ready to replace the store's own. */
export type StagedFile = { readonly state: StoreReader; readonly commit: () => void }

type Waiter = { readonly resolve: () => void; readonly reject: (error: Error) => void }

/**
 * The default of `flushBytes`. A value that is a view on a log entry counts with the entry's whole
 * size, even once overwritten.
 */
const FLUSH_BYTES = 8 * 1024 * 1024
/**
 * The default of `flushKeys`. It bounds LMDB's dirty pages, which stay in memory until the commit:
 * up to 4 KiB per key.
 */
const FLUSH_KEYS = 16_384
/**
 * Large values trigger a flush at one to two times this total size. Such flushes are kept small,
 * because the log's syncs queue behind them on the disk. The factor is random, because replicas
 * apply the same writes and would otherwise all be slow at once.
 */
const BULK_BYTES = 1024 * 1024
/**
 * The least time between flushes that large values trigger, so that values overwritten meanwhile
 * are never written. Without it, the throughput of 4 KiB puts falls by a quarter.
 */
const BULK_MS = 250
const LAYER_BYTES_MAX = 32 * 1024 * 1024
/**
 * Up to this many stores of a host each get the whole of `flushBytes` and `layerBytesMax`. More
 * stores divide that sum, down to a share at which a flush still holds a whole batch.
 */
const FULL_SHARES = 4
const SHARE_MIN = 1 / 8
const RETRY_MS = 1000
const RUNS: RunOptions = { isAlways: false, countMax: 128 }
/** The subfolder that holds the new file during a defragmentation, or a staged one. */
const REWRITE_DIR = 'defrag'
const LOCK_FILE = 'lock.mdb'
const POLL_MS = 10
const SNAPSHOT = 'the replica is receiving a snapshot'

/** Opens the store in its own folder `dir`, which is created if necessary. */
export async function openLmdbStore(dir: string, options: LmdbStoreOptions): Promise<LmdbStore> {
  fs.mkdirSync(dir, { recursive: true, mode: 0o700 })
  await writeInPlace(dir)
  await fs.promises.rm(path.join(dir, REWRITE_DIR), { recursive: true, force: true })
  let store: LmdbStore | null = null
  const { layers, ...opened } = await openFile(dir, options, () => store)
  store = new LmdbStore(layers, { ...opened, options, path: path.join(dir, DATA_FILE) })
  return store
}

type OpenFile = Pick<Parts, 'writer' | 'file'> & { readonly layers: Layers }

async function openFile(
  dir: string,
  options: LmdbStoreOptions,
  store: () => LmdbStore | null,
): Promise<OpenFile> {
  const mapBytes = options.mapBytes ?? mapBytesFor(dir)
  const { writer, state, index } = await FlushWriter.start({
    dir,
    mapBytes,
    threads: options.threads,
    retryMs: options.retryMs ?? RETRY_MS,
    onCommitted: (flush, ms) => store()?.onCommitted(flush, ms),
    runs: { ...RUNS, ...options.runs },
    onFull: () => store()?.onFull(),
    onMerged: number => {
      // A file compacts its runs even before and after it is the store's current one.
      file.root.resetReadTxn()
      for (const one of store()?.statesIn(file) ?? [layers])
        if (one.number === number) one.base?.refresh()
      writer.forget(number)
    },
    onFailure: error => store()?.onFailure(error),
  })
  const file = openLmdbFile({ dir, mapBytes })
  const layers = new Layers(state, new LmdbBase(file, state, new RunIndex(index)))
  return { layers, writer, file }
}

async function closeFile({ writer, file }: Pick<Parts, 'writer' | 'file'>): Promise<void> {
  await writer.close()
  await file.root.close()
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(POLL_MS)
}

type Parts = {
  readonly options: LmdbStoreOptions
  readonly writer: FlushWriter
  readonly file: LmdbFile
  readonly path: string
}

/** A store on disk. While the disk is full, changes stay in memory and the flush is retried. */
export class LmdbStore extends DurableStore<Layers> {
  private parts: Parts
  /** The running defragmentation, if any. */
  private rewrite: Rewrite | null = null
  private defragmenting: Promise<void> = Promise.resolve()
  /** Set from `stageFile` until the file that is left over is closed. Never rejects. */
  private staging: Promise<void> | null = null
  /** Prevents new flushes while the file is about to be replaced. */
  private isPaused = false
  private isLowOnSpace = false
  /** The state was replaced, but the file does not yet name the new tree as current. */
  private isSwitchPending = false
  /** The size of large values that triggers the next flush (see BULK_BYTES). */
  private bulkBytes = BULK_BYTES
  /** The earliest time of that flush, in ms of `performance.now` (see BULK_MS). */
  private bulkAt = 0
  private isClosing = false
  private failure: Error | null = null
  /** The states that the flush in flight covers. */
  private writing: readonly Layers[] = []
  /** Callers of `flush` that wait for the flush in flight. */
  private waiters: Waiter[] = []
  /** Callers of `flush` that wait for the next flush. */
  private laterWaiters: Waiter[] = []

  constructor(state: Layers, parts: Parts) {
    super(state)
    this.parts = parts
  }

  override transact(work: (transaction: StoreTransaction) => void): void {
    super.transact(work)
    this.writeIfLarge(this.current)
  }

  /** Many scans get the runs compacted. Those of `range` are mostly done once, or background work. */
  override cursor(range: StoreRange): StoreCursor {
    const { base, number } = this.current
    if (base?.countScan()) this.parts.writer.merge(number)
    return super.cursor(range)
  }

  /** A full disk is no backlog, since the deletes that free space must still be applied. */
  override get isBacklogged(): boolean {
    const { writer, options } = this.parts
    if (this.writing.length === 0 || writer.isFull) return false
    const bytes = this.current.active.bytes + (this.replacement?.active.bytes ?? 0)
    return bytes >= this.share * (options.layerBytesMax ?? LAYER_BYTES_MAX)
  }

  get isFlushBehind(): boolean {
    return this.writing.length > 0 && !this.isFull && this.fillsFlush(this.current)
  }

  /** The fraction of the limits on unflushed bytes that this store may use. */
  private get share(): number {
    const stores = this.parts.options.threads?.stores ?? 1
    return stores <= FULL_SHARES ? 1 : Math.max(SHARE_MIN, FULL_SHARES / stores)
  }

  flush(): Promise<void> {
    this.assertNoTransaction('no flush within a transaction')
    if (this.failure !== null) return Promise.reject(this.failure)
    this.complete()
    const { active } = this.current
    const hasMore = !active.isEmpty || this.isSwitchPending
    if (!hasMore && !this.parts.writer.isBusy) return Promise.resolve()
    return new Promise((resolve, reject) => {
      const waiters = hasMore ? this.laterWaiters : this.waiters
      waiters.push({ resolve, reject })
      this.write()
    })
  }

  /**
   * Starts no further flush, since the changes in memory may be those of half a transaction.
   * `close` must follow.
   */
  halt(): void {
    this.failure ??= new Error('the store was halted')
    this.rewrite?.abort('the store was halted')
    this.rejectAll(this.failure)
  }

  async close(): Promise<void> {
    if (this.isClosing) return
    this.isClosing = true
    if (this.rewrite !== null) {
      this.rewrite.abort('the store was closed')
      await Promise.allSettled([this.defragmenting])
    }
    if (this.staging !== null) await this.staging
    const { writer } = this.parts
    try {
      if (!writer.isFull && this.failure === null) await this.flush()
    } finally {
      this.rejectAll(new Error('the store was closed while the disk was full'))
      await closeFile(this.parts)
    }
  }

  /**
   * Flushes, and opens a byte-for-byte view of the file. It contains all transactions so far and
   * perhaps later ones.
   */
  async image(): Promise<FileImage> {
    await this.flush()
    const { file, writer, path } = this.parts
    const { release } = holdFile(file)
    try {
      const head = await writer.head()
      if (file !== this.parts.file) throw new Error(SNAPSHOT)
      return new FileImage(path, head, release)
    } catch (error) {
      release()
      throw error
    }
  }

  /** The file's high-water mark, and the bytes that are in use now. */
  usage(): { readonly fileBytes: number; readonly usedBytes: number } {
    const { fileBytes, usedBytes } = this.space()
    return { fileBytes, usedBytes }
  }

  space(): StoreSpace {
    return { ...spaceOf(this.parts.file, this.parts.path), layerBytes: this.unflushedBytes }
  }

  /** Bytes of changes in memory, including those of an incoming snapshot. */
  get unflushedBytes(): number {
    return this.current.bytes + (this.replacement?.bytes ?? 0)
  }

  setLowOnSpace(isLow: boolean): void {
    this.isLowOnSpace = isLow
    this.parts.writer.setLowOnSpace(isLow)
  }

  /**
   * Rewrites the file without its free pages, while the store stays in use. After a failure or
   * crash the old file remains.
   */
  defragment(): Promise<void> {
    if (this.rewrite === null) this.defragmenting = this.rewriteFile()
    return this.defragmenting
  }

  /** The bytes that a running defragmentation has copied, or null if none runs. */
  get defragmentedBytes(): number | null {
    return this.rewrite?.copiedBytes ?? null
  }

  private async rewriteFile(): Promise<void> {
    const { options, file, writer } = this.parts
    const { base } = this.current
    if (this.isClosing) throw new Error('the store was closed')
    if (base === null || this.isSwitchPending || (this.replacement ?? this.staging) !== null)
      throw new Error(SNAPSHOT)
    const dir = path.join(path.dirname(this.parts.path), REWRITE_DIR)
    const rewrite = new Rewrite()
    this.rewrite = rewrite
    let unused: Pick<Parts, 'writer' | 'file'> | null = null
    // Closed last, in the thread pool: the last close frees the old file's blocks, which is slow.
    let oldFile: fs.promises.FileHandle | null = null
    try {
      fs.mkdirSync(dir, { mode: 0o700 })
      this.write()
      await rewrite.copy(base, {
        dir,
        mapBytes: options.mapBytes ?? mapBytesFor(path.dirname(dir)),
      })
      oldFile = await fs.promises.open(this.parts.path)
      await rewrite.until(() => file.readers === 0)
      this.isPaused = true
      await rewrite.until(() => !writer.isBusy)
      await rewrite.finish()
      const next = await openFile(dir, options, () => this)
      unused = next
      rewrite.throwIfAborted()
      if (file.readers > 0) throw new Error('another replica is copying the store')
      checkPinned(dir)
      fs.renameSync(path.join(dir, DATA_FILE), this.parts.path)
      unused = { file, writer }
      await this.switchTo(next, dir).catch(error => this.onFailure(error))
    } finally {
      this.isPaused = false
      this.write()
      await rewrite.close()
      if (unused !== null) await closeFile(unused)
      await oldFile?.close()
      await fs.promises.rm(dir, { recursive: true, force: true })
      this.rewrite = null
    }
  }

  /**
   * Switches to the defragmented file and syncs the folder. The file's rename must be durable
   * before the next flush, after which the log is truncated.
   */
  private async switchTo({ layers, ...opened }: OpenFile, from: string): Promise<void> {
    layers.active = this.current.active
    this.current = layers
    this.parts = { ...this.parts, ...opened }
    this.setLowOnSpace(this.isLowOnSpace)
    const dir = path.dirname(this.parts.path)
    fs.renameSync(path.join(from, LOCK_FILE), path.join(dir, LOCK_FILE))
    await syncDirectory(dir)
  }

  /**
   * Takes over the synced store file at `source`, and opens it. Nothing is flushed until it is
   * committed, or `signal` discards it; one of the two must precede `close`.
   */
  async stageFile(source: string, signal: AbortSignal): Promise<StagedFile> {
    this.rewrite?.abort(SNAPSHOT)
    return await new Promise((onStaged, reject) => {
      const staging: Promise<void> = Promise.allSettled([this.defragmenting, this.staging])
        .then(() => this.replaceFile(source, signal, onStaged))
        .catch(reject)
        .finally(() => {
          if (this.staging === staging) this.staging = null
        })
      this.staging = staging
    })
  }

  private async replaceFile(
    source: string,
    signal: AbortSignal,
    onStaged: (staged: StagedFile) => void,
  ): Promise<void> {
    const old = this.parts
    const dir = path.join(path.dirname(old.path), REWRITE_DIR)
    // Closed last, as in `rewriteFile`.
    const oldFile = await fs.promises.open(old.path)
    let next: OpenFile | null = null
    try {
      fs.mkdirSync(dir, { mode: 0o700 })
      fs.renameSync(source, path.join(dir, DATA_FILE))
      const opened = await openFile(dir, old.options, () => this)
      next = opened
      this.isPaused = true
      await until(() => !old.writer.isBusy || old.writer.isFull || signal.aborted)
      signal.throwIfAborted()
      if (old.writer.isBusy) throw new Error('the disk is full')
      onStaged({ state: opened.layers, commit: () => this.commitFile(opened, dir) })
      await until(() => this.parts !== old || signal.aborted)
    } finally {
      this.isPaused = false
      this.write()
      const unused = this.parts === old ? next : old
      // Snapshots go on reading the old file.
      await until(() => unused === null || unused.file.readers === 0 || this.isClosing)
      if (unused !== null) await closeFile(unused)
      await oldFile.close()
      await fs.promises.rm(dir, { recursive: true, force: true })
    }
  }

  /** The first rename is the commit: a crash leaves either the old file or the new one. */
  private commitFile({ layers, ...opened }: OpenFile, from: string): void {
    assert(this.isPaused && !this.parts.writer.isBusy, 'no flush spans two files')
    const dir = path.dirname(this.parts.path)
    checkPinned(dir)
    for (const name of [DATA_FILE, LOCK_FILE])
      fs.renameSync(path.join(from, name), path.join(dir, name))
    syncFolder(dir)
    this.replaceState(layers)
    this.parts = { ...this.parts, ...opened }
    this.isSwitchPending = false
    this.setLowOnSpace(this.isLowOnSpace)
  }

  get sizeBytes(): number {
    return fs.statSync(this.parts.path).size + this.layerBytes
  }

  /** Bytes of changes that are not on disk yet. */
  get layerBytes(): number {
    return this.current.bytes
  }

  /** The number of changes in sorted runs that are not yet compacted into the tree (runs.ts). */
  get unmergedChanges(): number {
    return this.current.base?.unmergedChanges ?? 0
  }

  /** Whether the last flush failed for lack of disk space. */
  get isFull(): boolean {
    return this.parts.writer.isFull
  }

  onCommitted(flush: Flush, ms: number): void {
    // Readers must see the new commit before the flushed layers are dropped.
    const { file, options } = this.parts
    file.root.resetReadTxn()
    const { writing } = this
    this.writing = []
    let bytes = 0
    for (const state of writing) {
      bytes += state.frozen?.bytes ?? 0
      if (state.frozen !== null) this.rewrite?.onFlushed(state.frozen)
      state.thaw()
      if (state.base === null) state.base = new LmdbBase(file, state.number)
      else state.base.refresh()
    }
    if (flush.state !== null && writing.includes(this.current)) {
      this.isSwitchPending = false
      if (this.replacement === null) this.parts.writer.clear(flush.state === 0 ? 1 : 0)
    }
    options.onFlush?.({ ms, bytes })
    this.resolveWaiters()
    const isLarge = this.states().some(state => this.isFlushDue(state))
    if (this.laterWaiters.length > 0 || this.isSwitchPending || isLarge) this.write()
  }

  /** The states that read this file; null unless it is the current one. */
  statesIn(file: LmdbFile): readonly Layers[] | null {
    return file === this.parts.file ? this.states() : null
  }

  onFull(): void {
    this.rewrite?.abort('the disk filled up during the copy')
    this.parts.options.onFull?.()
    // Closing does not wait for free space.
    if (this.isClosing) this.rejectAll(new Error('the store was closed while the disk was full'))
  }

  onFailure(error: Error): void {
    this.failure = error
    this.rejectAll(error)
    this.parts.options.onFailure(error)
  }

  protected emptyState(): Layers {
    this.rewrite?.abort(SNAPSHOT)
    return new Layers(this.current.number === 0 ? 1 : 0, null)
  }

  /** Keeps the value without a copy: values that share a buffer are flushed and freed together. */
  protected override valueToKeep(value: Uint8Array): Uint8Array {
    return value
  }

  protected override onFilled(state: Layers): void {
    this.writeIfLarge(state)
  }

  protected override onReplaced(): void {
    this.isSwitchPending = true
    this.write()
  }

  protected override onAborted(state: Layers): void {
    this.parts.writer.clear(state.number)
  }

  private states(): readonly Layers[] {
    return this.replacement === null ? [this.current] : [this.current, this.replacement]
  }

  /** Starts a flush of all unflushed changes, unless one is in flight. */
  private write(): void {
    const { writer } = this.parts
    if (writer.isBusy || this.isPaused || this.failure !== null) return
    this.complete()
    this.writing = this.states().filter(
      state => state.freeze() !== null || (state === this.current && this.isSwitchPending),
    )
    this.waiters = this.laterWaiters
    this.laterWaiters = []
    if (this.writing.length === 0) {
      this.resolveWaiters()
      return
    }
    this.bulkBytes = BULK_BYTES * (1 + Math.random())
    this.bulkAt = performance.now() + BULK_MS
    this.parts.options.onFlushing?.()
    writer.send({
      parts: this.writing.flatMap(({ number, frozen }) =>
        frozen === null ? [] : [{ state: number, layer: frozen }],
      ),
      clear: this.writing.filter(({ base }) => base === null).map(({ number }) => number),
      state: this.isSwitchPending ? this.current.number : null,
    })
  }

  private writeIfLarge(state: Layers): void {
    if (this.isFlushDue(state)) this.write()
  }

  private fillsFlush({ active }: Layers): boolean {
    const { flushBytes = FLUSH_BYTES, flushKeys = FLUSH_KEYS } = this.parts.options
    return active.bytes >= this.share * flushBytes || active.size >= flushKeys
  }

  private isFlushDue(state: Layers): boolean {
    if (this.fillsFlush(state)) return true
    if (state.active.bulkBytes < this.bulkBytes) return false
    return state === this.replacement || performance.now() >= this.bulkAt
  }

  private resolveWaiters(): void {
    const { waiters } = this
    this.waiters = []
    for (const { resolve } of waiters) resolve()
  }

  private rejectAll(error: Error): void {
    const waiters = [...this.waiters, ...this.laterWaiters]
    this.waiters = []
    this.laterWaiters = []
    for (const { reject } of waiters) reject(error)
  }
}
