// The state on disk: an LMDB file, with the newest changes in memory over it (layers.ts).
// A transaction costs no disk access; rounds of changes become durable in the background, each as
// one disk transaction in its own thread. A crash leaves the state as of the end of some round; the
// log, trimmed only behind what `flush` covered, has the rest.

import fs from 'node:fs'
import path from 'node:path'
import type { StoreTransaction } from '../../base/store.ts'
import { DurableStore } from '../durable-store.ts'
import { writeInPlace } from '../in-place.ts'
import { syncDirectory } from '../log/files.ts'
import { LmdbBase } from './base.ts'
import {
  DATA_FILE,
  holdFile,
  type LmdbFile,
  openLmdbFile,
  type RunOptions,
  type StateNumber,
} from './file.ts'
import { type Round, RoundWriter } from './flushes.ts'
import { FileImage } from './image.ts'
import { Layers } from './layers.ts'
import { type StoreSpace, spaceOf } from './reserve-space.ts'
import { Rewrite } from './rewrite.ts'
import { RunIndex } from './run-index.ts'

export { DATA_FILE } from './file.ts'
export { FILE_FORM, type FileImage } from './image.ts'
export { ReadOnlyStore } from './read-only-store.ts'
export type { StoreSpace } from './reserve-space.ts'

export type LmdbStoreOptions = {
  /** Nothing becomes durable any more: the process must stop. Called once. */
  readonly onFailure: (error: Error) => void
  /** After each round, for metrics. */
  readonly onRound?: (round: { readonly ms: number; readonly bytes: number }) => void
  /** After each round that found no room on the disk, for metrics. */
  readonly onFull?: () => void
  /** The file's largest size, which costs address space only; 1 TiB. */
  readonly mapBytes?: number
  /** Bytes of changes with which a round begins by itself, 8 MiB. */
  readonly roundBytes?: number
  /** Changed keys with which it does, 16,384. */
  readonly roundKeys?: number
  /** Bytes of changes at which a transaction waits for the disk, 32 MiB. */
  readonly layerBytesMax?: number
  /** How long to wait for room on a full disk, 1,000 ms. */
  readonly retryMs?: number
  /** When rounds are kept beside the tree, and for how long. */
  readonly runs?: Partial<RunOptions>
}

type Waiter = { readonly resolve: () => void; readonly reject: (error: Error) => void }

const MAP_BYTES = 2 ** 40
/** Values in the log's bytes count with all that these hold, replaced ones too. */
const ROUND_BYTES = 8 * 1024 * 1024
/** LMDB holds the pages that change in memory until they are written: 4 KiB for each key at worst. */
const ROUND_KEYS = 16_384
/**
 * Syncs of the log wait behind a round for as long as the disk takes for it. So one begins with so much to write, or up
 * to twice that, by chance: replicas apply the same, and would otherwise all be slow at once.
 */
const BULK_BYTES = 1024 * 1024
/** … but no more often, where values may be replaced before they are written: else a quarter fewer puts of 4 KiB. */
const BULK_MS = 250
const LAYER_BYTES_MAX = 32 * 1024 * 1024
const RETRY_MS = 1000
const RUNS: RunOptions = { isAlways: false, most: 128 }
/** A disk that takes longer for one round is left to the caller's own watchdogs. */
const WAIT_MS = 10_000
/** Below the store's folder, while it is defragmented. */
const REWRITE_DIR = 'defrag'
const LOCK_FILE = 'lock.mdb'
const SNAPSHOT = 'the replica is receiving a snapshot'

/** Opens the store in `dir`, a folder of its own that is made if need be. */
export async function openLmdbStore(dir: string, options: LmdbStoreOptions): Promise<LmdbStore> {
  fs.mkdirSync(dir, { recursive: true, mode: 0o700 })
  writeInPlace(dir)
  fs.rmSync(path.join(dir, REWRITE_DIR), { recursive: true, force: true })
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
  const mapBytes = options.mapBytes ?? MAP_BYTES
  const { writer, state, index } = await RoundWriter.start({
    dir,
    mapBytes,
    retryMs: options.retryMs ?? RETRY_MS,
    onLanded: (round, ms) => store()?.onLanded(round, ms),
    runs: { ...RUNS, ...options.runs },
    onFull: () => store()?.onFull(),
    onMerged: state => store()?.onMerged(state),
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

type Parts = {
  readonly options: LmdbStoreOptions
  readonly writer: RoundWriter
  readonly file: LmdbFile
  readonly path: string
}

/** A store on disk. When that is full, changes are kept in memory and tried again. */
export class LmdbStore extends DurableStore<Layers> {
  private parts: Parts
  private rewrite: Rewrite | null = null
  private defragmenting: Promise<void> = Promise.resolve()
  /** No flush begins: the file is about to be replaced. */
  private isPaused = false
  private isLowOnSpace = false
  /** The current state is not the one on disk yet. */
  private isSwitchPending = false
  private bulkBytes = BULK_BYTES
  private bulkAt = 0
  private isClosing = false
  private failure: Error | null = null
  /** The states that the round under way is about. */
  private writing: readonly Layers[] = []
  /** Who waits for the round under way, and for the one after it. */
  private waiters: Waiter[] = []
  private laterWaiters: Waiter[] = []

  constructor(state: Layers, parts: Parts) {
    super(state)
    this.parts = parts
  }

  override transact(work: (transaction: StoreTransaction) => void): void {
    super.transact(work)
    this.writeIfLarge(this.current)
  }

  flush(): Promise<void> {
    this.refuseWithin('no flush within a transaction')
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

  async close(): Promise<void> {
    if (this.isClosing) return
    this.isClosing = true
    if (this.rewrite !== null) {
      this.rewrite.abort('the store was closed')
      await Promise.allSettled([this.defragmenting])
    }
    const { writer } = this.parts
    try {
      if (!writer.isFull && this.failure === null) await this.flush()
    } finally {
      this.rejectAll(new Error('the store was closed while the disk was full'))
      await closeFile(this.parts)
    }
  }

  /** Its file with all transactions so far, and perhaps later ones. */
  async image(): Promise<FileImage> {
    await this.flush()
    const { file, writer, path } = this.parts
    const { release } = holdFile(file)
    try {
      return new FileImage(path, await writer.head(), release)
    } catch (error) {
      release()
      throw error
    }
  }

  /** How much of its file was ever used, and how much is now. */
  usage(): { readonly fileBytes: number; readonly usedBytes: number } {
    const { fileBytes, usedBytes } = this.space()
    return { fileBytes, usedBytes }
  }

  space(): StoreSpace {
    return { ...spaceOf(this.parts.file, this.parts.path), layerBytes: this.unflushedBytes }
  }

  /** In memory, including those of an incoming snapshot. */
  get unflushedBytes(): number {
    return this.current.bytes + (this.replacement?.bytes ?? 0)
  }

  setLowOnSpace(isLow: boolean): void {
    this.isLowOnSpace = isLow
    this.parts.writer.setLowOnSpace(isLow)
  }

  /** Replaces the file with one without free pages, while it is in use. A failure or crash leaves the old one. */
  defragment(): Promise<void> {
    if (this.rewrite === null) this.defragmenting = this.rewriteFile()
    return this.defragmenting
  }

  /** Copied so far; null unless it is being defragmented. */
  get defragmentedBytes(): number | null {
    return this.rewrite?.copiedBytes ?? null
  }

  private async rewriteFile(): Promise<void> {
    const { options, file, writer } = this.parts
    const { base } = this.current
    if (this.isClosing) throw new Error('the store was closed')
    if (base === null || this.isSwitchPending || this.replacement !== null)
      throw new Error(SNAPSHOT)
    const dir = path.join(path.dirname(this.parts.path), REWRITE_DIR)
    const rewrite = new Rewrite()
    this.rewrite = rewrite
    let unused: Pick<Parts, 'writer' | 'file'> | null = null
    try {
      fs.mkdirSync(dir, { mode: 0o700 })
      this.write()
      await rewrite.copy(base, { dir, mapBytes: options.mapBytes ?? MAP_BYTES })
      await rewrite.until(() => file.readers === 0)
      this.isPaused = true
      await rewrite.until(() => !writer.isBusy)
      await rewrite.finish()
      const next = await openFile(dir, options, () => this)
      unused = next
      rewrite.throwIfAborted()
      if (file.readers > 0) throw new Error('another replica is copying the store')
      fs.renameSync(path.join(dir, DATA_FILE), this.parts.path)
      unused = { file, writer }
      await this.switchTo(next, dir).catch(error => this.onFailure(error))
    } finally {
      this.isPaused = false
      this.write()
      await rewrite.close()
      if (unused !== null) await closeFile(unused)
      fs.rmSync(dir, { recursive: true, force: true })
      this.rewrite = null
    }
  }

  /** The rename must be durable before the next flush, after which the log is truncated. */
  private async switchTo({ layers, ...opened }: OpenFile, from: string): Promise<void> {
    layers.active = this.current.active
    this.current = layers
    this.parts = { ...this.parts, ...opened }
    this.setLowOnSpace(this.isLowOnSpace)
    const dir = path.dirname(this.parts.path)
    fs.renameSync(path.join(from, LOCK_FILE), path.join(dir, LOCK_FILE))
    await syncDirectory(dir)
  }

  get sizeBytes(): number {
    return fs.statSync(this.parts.path).size + this.layerBytes
  }

  /** Bytes of changes that are not on disk yet. */
  get layerBytes(): number {
    return this.current.bytes
  }

  /** Changes that are on disk in runs and not in the tree yet (runs.ts). */
  get unmergedChanges(): number {
    return this.current.base?.unmergedChanges ?? 0
  }

  /** The disk has no room. */
  get isFull(): boolean {
    return this.parts.writer.isFull
  }

  onLanded(round: Round, ms: number): void {
    // Reading must see the file as it is now before the layers that are in it are let go.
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
    if (round.state !== null && writing.includes(this.current)) {
      this.isSwitchPending = false
      if (this.replacement === null) this.parts.writer.clear(round.state === 0 ? 1 : 0)
    }
    options.onRound?.({ ms, bytes })
    this.resolveWaiters()
    const isLarge = this.states().some(state => this.isRound(state))
    if (this.laterWaiters.length > 0 || this.isSwitchPending || isLarge) this.write()
  }

  onMerged(number: StateNumber): void {
    this.parts.file.root.resetReadTxn()
    for (const state of this.states()) if (state.number === number) state.base?.refresh()
    this.parts.writer.forget(number)
  }

  onFull(): void {
    this.rewrite?.abort('the disk filled up during the copy')
    this.parts.options.onFull?.()
    // Who closes the store does not wait for room.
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

  /** One round takes them all. */
  protected override toFill(value: Uint8Array): Uint8Array {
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

  /** Begins a round with all that is not on disk yet, unless one is under way. */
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
    writer.send({
      parts: this.writing.flatMap(({ number, frozen }) =>
        frozen === null ? [] : [{ state: number, layer: frozen }],
      ),
      clear: this.writing.filter(({ base }) => base === null).map(({ number }) => number),
      state: this.isSwitchPending ? this.current.number : null,
    })
  }

  /** Lets changes wait in memory only up to a bound: beyond, whoever makes more waits for the disk. */
  private writeIfLarge(state: Layers): void {
    if (!this.isRound(state)) return
    this.write()
    const { writer, options } = this.parts
    const bytesMax = options.layerBytesMax ?? LAYER_BYTES_MAX
    while (state.active.bytes >= bytesMax && writer.wait(WAIT_MS));
  }

  private isRound(state: Layers): boolean {
    const { roundBytes = ROUND_BYTES, roundKeys = ROUND_KEYS } = this.parts.options
    const { bytes, size, bulkBytes } = state.active
    if (bytes >= roundBytes || size >= roundKeys) return true
    if (bulkBytes < this.bulkBytes) return false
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
