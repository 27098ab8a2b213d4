// Manages the log's segment files: the active one, the one that is ready to follow it, and spares
// for reuse. Files are preallocated, so that a record never waits for a file to grow and a sync
// writes only data. The work runs in the background, one step at a time. Each rename and removal is
// durable before the next, so a power cut leaves no gap in the segment numbers.

import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { isOutOfRoom, type WalFiles, writeFully } from './files.ts'
import type { SealedSegment } from './recovery.ts'
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES, segmentName } from './segment.ts'

/** A segment that is open for writing. */
export type OpenSegment = {
  readonly number: number
  readonly fd: number
  /** The random value from which the checksums of this segment's records start. */
  readonly seed: number
  /** The preallocated size. */
  readonly bytes: number
  /** Where the next record goes. */
  position: number
  /** The highest slot among the segment's records. */
  slotMax: number
}

export type PoolOptions = {
  readonly files: WalFiles
  /** The full size of a segment. */
  readonly segmentBytes: number
  /** The size of the first segment. Later ones double, up to `segmentBytes`. */
  readonly firstBytes: number
  readonly retryMs: number
  /** Called when a segment is ready to follow the active one. */
  readonly onReady: () => void
  readonly onFailure: (error: Error) => void
}

/**
 * The zeros that one call writes when a file is preallocated. Each call waits for a turn of the
 * event loop, so small calls are slow under load.
 */
const FILL_BYTES = 4 * 1024 * 1024
/**
 * While a file is not needed soon, it is filled in small synced pieces with pauses. The replicas of
 * a group all start a segment at the same moment, and filling it at once would delay their records
 * by 100 ms.
 */
const SLOW_FILL = { bytes: 256 * 1024, pauseMs: 40 }
/** Once this share of the active segment is used, the next one is filled at full speed. */
const FAST_FILL_SHARE = 0.25
/**
 * The most spare files that are kept; further trimmed segments are deleted. With large values, one
 * flush of the store frees about this many. Zero-filling new files instead would double the log's
 * writes, which can delay a leader until it steps down.
 */
const SPARES_MAX = 4

export class SegmentPool {
  active: OpenSegment | null = null
  /** The disk has no space for another segment. Retried every `retryMs`. */
  isFull = false
  private readonly options: PoolOptions
  /** The segments that take no more records, oldest first. */
  private readonly sealed: SealedSegment[]
  private ready: OpenSegment | null = null
  /** The names of the spare files, each of the full segment size. */
  private spares: string[] = []
  /** The size of the next new file. */
  private nextBytes: number
  private nextNumber: number
  /** Records of lower slots may be deleted. */
  private trimSlot = 0
  /** The next ready segment, while its rename is not yet durable. */
  private renamed: OpenSegment | null = null
  /** A record waits for the next segment. */
  private isAwaited = false
  private isFolderDirty = false
  private isWorking = false
  private working: Promise<void> = Promise.resolve()
  private retry: NodeJS.Timeout | null = null
  private isClosed = false

  constructor(options: PoolOptions, sealed: readonly SealedSegment[]) {
    this.options = options
    this.sealed = [...sealed]
    this.nextBytes = options.firstBytes
    this.nextNumber = (sealed.at(-1)?.number ?? 0) + 1
  }

  /** Recycles what an earlier run left: empty segments and spares. */
  async adopt(empty: readonly number[]): Promise<void> {
    const { files } = this.options
    for (const name of files.list().filter(name => name.startsWith('spare-'))) {
      if (this.spares.length < SPARES_MAX && this.hasFullSize(name)) this.spares.push(name)
      else files.remove(name)
    }
    // Newest first, so that a power cut in between leaves no gap.
    for (const number of empty.toReversed()) {
      this.recycle(number)
      await files.syncDirectory()
    }
  }

  /** Activates the ready segment. Returns false if there is none yet; `onReady` follows then. */
  rotate(): boolean {
    const next = this.ready
    this.isAwaited = next === null
    if (next === null) return false
    const before = this.active
    if (before !== null) {
      this.options.files.close(before.fd)
      const { number, slotMax, position } = before
      this.sealed.push({ number, slotMax, bytes: position })
      this.nextBytes = Math.min(this.options.segmentBytes, 2 * Math.max(next.bytes, position))
    }
    this.active = next
    this.ready = null
    this.work()
    return true
  }

  /** Recycles the oldest segments whose records all belong to slots below `slot`. */
  trimBelow(slot: number): void {
    if (slot <= this.trimSlot) return
    this.trimSlot = slot
    // Trimming may free the space that a retry is waiting for.
    if (this.retry !== null) clearTimeout(this.retry)
    this.retry = null
    this.work()
  }

  /** Starts the background work, unless it is running. */
  work(): void {
    if (this.isWorking || this.retry !== null || this.isClosed) return
    this.isWorking = true
    this.working = this.runSteps()
  }

  async close(): Promise<void> {
    this.isClosed = true
    if (this.retry !== null) clearTimeout(this.retry)
    await this.working
    for (const segment of [this.active, this.ready, this.renamed]) {
      if (segment !== null) this.options.files.close(segment.fd)
    }
  }

  /** Resolves when the background work has stopped. */
  async idle(): Promise<void> {
    await this.working
  }

  /** The number of segments with records, and the bytes of all files. */
  usage(): { readonly segments: number; readonly bytes: number } {
    const open = (this.active?.bytes ?? 0) + (this.ready?.bytes ?? 0)
    const bytes = this.sealed.reduce((sum, segment) => sum + segment.bytes, 0)
    return {
      segments: this.sealed.length + (this.active === null ? 0 : 1),
      bytes: bytes + open + this.spares.length * this.options.segmentBytes,
    }
  }

  private async runSteps(): Promise<void> {
    try {
      while (!this.isClosed) {
        if (this.isFolderDirty) await this.syncFolder()
        else if (this.isTrimmable()) this.trimOldest()
        else if (this.ready === null) await this.prepare()
        else break
      }
      this.isWorking = false
    } catch (error) {
      this.isWorking = false
      if (!isOutOfRoom(error)) {
        this.options.onFailure(new Error('the log cannot create a segment', { cause: error }))
      } else if (!this.isClosed) {
        this.isFull = true
        this.nextBytes = this.options.firstBytes
        this.retry = setTimeout(() => {
          this.retry = null
          this.work()
        }, this.options.retryMs)
      }
    }
  }

  /**
   * Whether the oldest segment can be recycled. That must wait for the active segment's first
   * durable write, which repeats the acceptor's promise: until then only older segments hold it.
   */
  private isTrimmable(): boolean {
    const oldest = this.sealed[0]
    const isHeaderDurable = this.active !== null && this.active.position > SEGMENT_HEADER_BYTES
    return oldest !== undefined && isHeaderDurable && oldest.slotMax < this.trimSlot
  }

  private trimOldest(): void {
    const oldest = this.sealed[0]
    if (oldest === undefined) return
    this.recycle(oldest.number)
    this.sealed.shift()
    this.isFolderDirty = true
  }

  private async syncFolder(): Promise<void> {
    await this.options.files.syncDirectory()
    this.isFolderDirty = false
    if (this.renamed === null) return
    this.ready = this.renamed
    this.renamed = null
    this.isFull = false
    this.options.onReady()
  }

  private recycle(number: number): void {
    const name = segmentName(number)
    if (this.spares.length < SPARES_MAX && this.hasFullSize(name)) {
      const spare = spareName(number)
      this.options.files.rename(name, spare)
      this.spares.push(spare)
    } else {
      this.options.files.remove(name)
    }
  }

  private hasFullSize(name: string): boolean {
    const { files } = this.options
    const fd = files.open(name, 'existing')
    try {
      return files.size(fd) === this.options.segmentBytes
    } finally {
      files.close(fd)
    }
  }

  private async prepare(): Promise<void> {
    const { files, segmentBytes } = this.options
    const number = this.nextNumber
    const bytes = this.spares.length === 0 ? this.nextBytes : segmentBytes
    const spare = this.spares[0] ?? (await this.makeSpare(spareName(number), bytes))
    if (this.isClosed) return
    const fd = files.open(spare, 'existing')
    try {
      const seed = randomInt(1, 2 ** 32)
      await writeFully(files, fd, encodeSegmentHeader(number, seed), 0)
      await files.sync(fd)
      files.rename(spare, segmentName(number))
      this.spares = this.spares.filter(name => name !== spare)
      this.renamed = { number, fd, seed, bytes, position: SEGMENT_HEADER_BYTES, slotMax: 0 }
      this.isFolderDirty = true
      this.nextNumber += 1
    } catch (error) {
      files.close(fd)
      throw error
    }
  }

  /**
   * Creates a zero-filled file. On failure the partial file is removed, since it would occupy the
   * disk's last free bytes.
   */
  private async makeSpare(name: string, bytes: number): Promise<string> {
    const { files } = this.options
    // An attempt that ran out of space may have left a small file of this name.
    if (files.list().includes(name)) files.remove(name)
    const fd = files.open(name, 'create')
    try {
      await this.fill(fd, bytes)
      await files.sync(fd)
      files.close(fd)
    } catch (error) {
      files.close(fd)
      files.remove(name)
      throw error
    }
    if (bytes === this.options.segmentBytes) this.spares.push(name)
    return name
  }

  private async fill(fd: number, segmentBytes: number): Promise<void> {
    const { files } = this.options
    const zeros = Buffer.alloc(Math.min(FILL_BYTES, segmentBytes))
    for (let done = 0; done < segmentBytes;) {
      const bytesMax = this.canFillSlowly() ? SLOW_FILL.bytes : FILL_BYTES
      const piece = zeros.subarray(0, Math.min(bytesMax, segmentBytes - done))
      await writeFully(files, fd, piece, done)
      done += piece.length
      if (done === segmentBytes || !this.canFillSlowly()) continue
      await files.sync(fd)
      await sleep(SLOW_FILL.pauseMs)
    }
  }

  private canFillSlowly(): boolean {
    const { active, isAwaited, isClosed, isFull } = this
    if (active === null || isAwaited || isClosed || isFull) return false
    return active.position < FAST_FILL_SHARE * active.bytes
  }
}

function spareName(number: number): string {
  return `spare-${segmentName(number)}`
}
