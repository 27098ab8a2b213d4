// The acceptor's write-ahead log, with group commit. Records appended while a write is in flight
// share the next disk write and fdatasync. A record is reported durable only after its sync has
// returned. A failed sync is never retried, because the kernel discards the pages that it could not
// write ("fsyncgate"). segment.ts has the format, and recovery.ts reads it back.

import { writeInPlace } from '../in-place.ts'
import { isOutOfRoom, nodeWalFiles, type WalFiles, writeFully, writeFullyNow } from './files.ts'
import type { WritePace } from './pace.ts'
import { type OpenSegment, SegmentPool } from './pool.ts'
import { recover } from './recovery.ts'
import {
  encodeRecords,
  type Link,
  type NewRecord,
  recordBytes,
  SEGMENT_HEADER_BYTES,
} from './segment.ts'
import { SyncTurns } from './sync-turns.ts'

export { readPayloads } from './recovery.ts'
export { WalDamageError } from './segment.ts'
export { SyncTurns } from './sync-turns.ts'

export type WalOptions = {
  /** The log's own folder. The caller creates and locks it. */
  readonly dir: string
  /** The size of a preallocated segment; default 16 MiB. A larger record extends its segment. */
  readonly segmentBytes?: number
  /** If true, segments start at 1 MiB and double in size, so that a rarely used log stays small. */
  readonly startsSmall?: boolean
  /**
   * Returns the records that begin each new segment. They repeat the promise and the membership, so
   * that older segments can be deleted.
   */
  readonly header: () => readonly Uint8Array[]
  /**
   * Reports that all records up to this number are durable. After a blocking write, it is called
   * before `flush` returns.
   */
  readonly onDurable: (upTo: number) => void
  /** The log has failed and nothing more becomes durable. The process must stop. Called once. */
  readonly onFailure: (error: Error) => void
  /** Called after each durable write, for metrics. */
  readonly onWrite?: (write: WalWrite) => void
  /** Called after each write that failed for lack of disk space. */
  readonly onFull?: () => void
  /** Shared by the logs of a host. */
  readonly turns?: SyncTurns
  readonly files?: WalFiles
  /** The delay before retrying on a full disk; default 1,000 ms. */
  readonly retryMs?: number
}

/** One disk write with its sync. */
export type WalWrite = { readonly ms: number; readonly records: number; readonly bytes: number }

export type WalStats = {
  /** The number of segments that hold records. */
  readonly segments: number
  /** The size of all files, including preallocated ones. */
  readonly bytes: number
  /** Records appended and not yet durable. */
  readonly waiting: number
  readonly writes: number
  readonly lastWriteMs: number
  /** Whether writes currently block the process, because the disk is fast (pace.ts). */
  readonly isBlocking: boolean
  /** The disk has no space for another segment. Waiting records are kept and retried. */
  readonly isFull: boolean
}

type Batch = {
  readonly segment: OpenSegment
  readonly bytes: Buffer
  /** How many of the waiting records the batch includes. */
  readonly count: number
  readonly slotMax: number
  /** The sequence number and checksum with which the record after this batch continues. */
  readonly link: Link
}

const SEGMENT_BYTES = 16 * 1024 * 1024
const SMALL_SEGMENT_BYTES = 1024 * 1024
const RETRY_MS = 1000
/**
 * A write of at least this size is synced in the background if nothing waits for it, since a leader
 * under such load has other work, and always beside other logs. For smaller writes the thread pool
 * costs more than it saves.
 */
const BACKGROUND_SYNC_BYTES = 12 * 1024
/** The most bytes in one write, which bounds how long it blocks. A single record may exceed it. */
const WRITE_BYTES_MAX = 4 * 1024 * 1024

/**
 * Opens the log in `dir`. `recovered` has the payloads of all valid records in order, including
 * header records. Rejects with WalDamageError, and changes no file, if durable records are missing.
 */
export async function openWal(
  options: WalOptions,
): Promise<{ readonly wal: Wal; readonly recovered: Buffer[] }> {
  if (options.files === undefined) await writeInPlace(options.dir)
  const files = options.files ?? nodeWalFiles(options.dir)
  const found = await recover(files)
  const { segmentBytes = SEGMENT_BYTES, retryMs = RETRY_MS } = options
  const pool = new SegmentPool(
    {
      files,
      segmentBytes,
      firstBytes: options.startsSmall ? Math.min(SMALL_SEGMENT_BYTES, segmentBytes) : segmentBytes,
      retryMs,
      onReady: () => wal.resume(),
      onFailure: error => wal.fail(error),
    },
    found.sealed,
  )
  const wal = new Wal({ ...options, files, retryMs }, pool, found.link)
  await pool.adopt(found.empty)
  pool.work()
  return { wal, recovered: found.payloads }
}

type ResolvedOptions = WalOptions & Required<Pick<WalOptions, 'files' | 'retryMs'>>

/** An open log. Records are numbered from 1 each time it is opened; header records do not count. */
export class Wal {
  private readonly options: ResolvedOptions
  private readonly pool: SegmentPool
  private readonly turns: SyncTurns
  private readonly pace: WritePace
  /** The sequence number and predecessor's checksum that the next record must carry. */
  private link: Link
  private waiting: NewRecord[] = []
  private appended = 0
  private durable = 0
  /** The last record number that was reported to `onDurable`. */
  private announced = 0
  /** Records up to this number have been requested by `flush`. */
  private wanted = 0
  private writing: Promise<void> | null = null
  private isRunning = false
  private retry: NodeJS.Timeout | null = null
  private failure: Error | null = null
  private isClosed = false
  private buffer = Buffer.allocUnsafe(256 * 1024)
  private writes = 0
  private lastWriteMs = 0

  constructor(options: ResolvedOptions, pool: SegmentPool, link: Link) {
    this.options = options
    this.pool = pool
    this.turns = options.turns ?? new SyncTurns()
    this.turns.logs += 1
    this.pace = this.turns.pace
    this.link = link
  }

  /**
   * Queues a record and returns its number. `slot` is 0 for a record without one. `tail` continues
   * the payload. Neither buffer is copied.
   */
  append(payload: Uint8Array, slot: number, tail: Uint8Array | null = null): number {
    this.assertOpen()
    this.waiting.push({ payload, tail, slot })
    this.appended += 1
    return this.appended
  }

  /**
   * Starts to make all appended records durable. If a write is in flight, the next one follows it.
   * A blocking write has finished, and `onDurable` has been called, when this returns. With
   * `isAwaited` false, a large write is synced in the background.
   */
  flush(isAwaited = true): void {
    if (this.failure !== null || this.isClosed) return
    this.wanted = this.appended
    this.run(isAwaited)
  }

  /** Allows the records of slots below `slot` to be deleted. Only whole segments are deleted. */
  trimBelow(slot: number): void {
    if (this.failure === null) this.pool.trimBelow(slot)
  }

  /** Records written since the log was created, headers included. */
  get recordCount(): number {
    return this.link.sequence - 1
  }

  stats(): WalStats {
    return {
      ...this.pool.usage(),
      waiting: this.appended - this.durable,
      writes: this.writes,
      lastWriteMs: this.lastWriteMs,
      isBlocking: this.pace.isBlocking,
      isFull: this.retry !== null || this.pool.isFull,
    }
  }

  /** Writes the waiting records if the disk allows it, and closes the files. */
  async close(): Promise<void> {
    if (this.isClosed) return
    this.flush()
    this.isClosed = true
    while (this.writing !== null || this.isWaitingForSegment()) {
      await (this.writing ?? this.pool.idle())
    }
    if (this.retry !== null) clearTimeout(this.retry)
    this.turns.logs -= 1
    await this.pool.close()
    this.announce()
  }

  /** Drops the waiting records, and writes and reports nothing more. `close` must follow. */
  halt(): void {
    this.failure ??= new Error('the log was halted')
    this.waiting = []
  }

  /** Continues writing once a new segment is ready. */
  resume(): void {
    this.run()
  }

  /** Stops the log permanently. */
  fail(error: Error): void {
    if (this.failure !== null) return
    this.failure = error
    this.waiting = []
    this.options.onFailure(error)
  }

  /**
   * Writes until all requested records are durable, or until it must wait for the disk or for
   * space.
   */
  private run(isAwaited = true): void {
    if (this.isRunning || this.retry !== null) return
    this.isRunning = true
    try {
      while (this.failure === null && this.durable < this.wanted) {
        const batch = this.takeBatch()
        if (batch === null) break
        const isLarge = batch.bytes.length >= BACKGROUND_SYNC_BYTES
        const mayBlock = !isLarge || (isAwaited && this.turns.logs === 1)
        const isBackgroundSync = this.pace.isBlocking && (!mayBlock || !this.turns.claim(this))
        if (isBackgroundSync || !this.pace.blocksNext) {
          this.writing = this.writeLater(batch, isBackgroundSync)
          return
        }
        this.writeNow(batch)
      }
    } catch (error) {
      this.onWriteError(error)
    }
    this.isRunning = false
    this.announce()
  }

  private writeNow(batch: Batch): void {
    const start = performance.now()
    const { files } = this.options
    const { fd, position } = batch.segment
    writeFullyNow(files, fd, batch.bytes, position)
    try {
      files.syncNow(fd)
    } catch (error) {
      throw syncError(error)
    }
    const ms = performance.now() - start
    this.pace.note(ms)
    this.onWritten(batch, ms)
  }

  /**
   * Writes a batch and syncs it in the thread pool. With `isBackgroundSync` the disk is fast, so
   * the write itself blocks and only the sync uses the pool.
   */
  private async writeLater(batch: Batch, isBackgroundSync: boolean): Promise<void> {
    const { files } = this.options
    const { fd, position } = batch.segment
    const start = performance.now()
    this.turns.syncing += 1
    try {
      if (isBackgroundSync) writeFullyNow(files, fd, batch.bytes, position)
      else await writeFully(files, fd, batch.bytes, position)
      await files.sync(fd).catch(error => this.fail(syncError(error)))
      const ms = performance.now() - start
      // Another log may have made a probe due meanwhile, which this write was not.
      if (!isBackgroundSync && !this.pace.blocksNext) this.pace.note(ms)
      if (this.failure === null) this.onWritten(batch, ms)
    } catch (error) {
      this.onWriteError(error)
    }
    this.turns.syncing -= 1
    this.writing = null
    this.isRunning = false
    this.announce()
    this.run()
  }

  /**
   * Schedules a retry if the disk is full, and fails the log on any other error. The segment's
   * position has not advanced, so the retry overwrites the torn bytes with the same records.
   */
  private onWriteError(error: unknown): void {
    if (!isOutOfRoom(error)) {
      this.fail(new Error('the log cannot be written', { cause: error }))
    } else {
      this.options.onFull?.()
      this.retry = setTimeout(() => {
        this.retry = null
        this.run()
      }, this.options.retryMs)
    }
  }

  private onWritten(batch: Batch, ms: number): void {
    const { segment } = batch
    const isFirst = segment.position === SEGMENT_HEADER_BYTES
    segment.position += batch.bytes.length
    segment.slotMax = Math.max(segment.slotMax, batch.slotMax)
    this.link = batch.link
    this.waiting = batch.count === this.waiting.length ? [] : this.waiting.slice(batch.count)
    this.durable += batch.count
    this.writes += 1
    this.lastWriteMs = ms
    if (isFirst) this.pool.work()
    this.options.onWrite?.({ ms, records: batch.count, bytes: batch.bytes.length })
  }

  private announce(): void {
    if (this.failure !== null || this.durable === this.announced) return
    this.announced = this.durable
    this.options.onDurable(this.durable)
  }

  /**
   * Encodes the next disk write: as many waiting records as fit the segment and the size limit, and
   * at least one.
   */
  private takeBatch(): Batch | null {
    const segment = this.segmentFor(this.waiting[0])
    if (segment === null) return null
    const headers = segment.position === SEGMENT_HEADER_BYTES ? this.options.header() : []
    const records: NewRecord[] = headers.map(payload => ({ payload, tail: null, slot: 0 }))
    const bytesMax = Math.min(segment.bytes - segment.position, WRITE_BYTES_MAX)
    let bytes = records.reduce((sum, record) => sum + recordBytes(record), 0)
    let count = 0
    let slotMax = 0
    for (const record of this.waiting) {
      const more = recordBytes(record)
      if (count > 0 && bytes + more > bytesMax) break
      records.push(record)
      bytes += more
      count += 1
      slotMax = Math.max(slotMax, record.slot)
    }
    const target = this.reserve(bytes)
    const link = encodeRecords(target, records, { seed: segment.seed, link: this.link })
    return { segment, bytes: target, count, slotMax, link }
  }

  /** The active segment, or the next one if the record does not fit. Null if none is ready. */
  private segmentFor(first: NewRecord | undefined): OpenSegment | null {
    if (first === undefined) return null
    const { pool } = this
    const { active } = pool
    const isFresh = active?.position === SEGMENT_HEADER_BYTES
    const end = (active?.position ?? 0) + recordBytes(first)
    if (active !== null && (isFresh || end <= active.bytes)) return active
    return pool.rotate() ? pool.active : null
  }

  /**
   * Returns a buffer for the next write. It is reused, since one write is in flight at a time; an
   * oversized buffer is not kept.
   */
  private reserve(bytes: number): Buffer {
    if (bytes > WRITE_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes)
    if (bytes > this.buffer.length) {
      this.buffer = Buffer.allocUnsafeSlow(Math.min(WRITE_BYTES_MAX, bytes * 2))
    }
    return this.buffer.subarray(0, bytes)
  }

  private isWaitingForSegment(): boolean {
    return this.failure === null && this.durable < this.wanted && !this.stats().isFull
  }

  private assertOpen(): void {
    if (this.failure !== null) throw new Error('the log has failed', { cause: this.failure })
    if (this.isClosed) throw new Error('the log is closed')
  }
}

/** Wraps the error without its code, so that even ENOSPC from a sync is not retried. */
function syncError(cause: unknown): Error {
  return new Error('the log cannot be made durable', { cause })
}
