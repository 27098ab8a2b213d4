// The main thread's handle on the archive: passes batches to the writer thread and queries to the
// reader thread, and bounds both queues.

import type { Worker } from 'node:worker_threads'
import type { Log } from '../../server/process/log.ts'
import type { ArchiveStatus } from '../../server/telemetry/otlp/archive-responses.ts'
import { AuditService } from './audit/service.ts'
import { Feed } from './copies/feed.ts'
import type { FeedPage } from './copies/page.ts'
import { NO_HISTORY } from './history/history-store.ts'
import { retentionOf } from './retention.ts'
import { SCHEMA_VERSION } from './segment-schema.ts'
import type { SegmentView } from './segment-store.ts'
import { extentOf } from './segment-writer.ts'
import {
  type Delivery,
  type DeliveryResult,
  type FromReader,
  type FromWriter,
  type ReaderQuery,
  startWorker,
  type ToReader,
  type ToWriter,
  type WriterData,
} from './thread.ts'

export type ArchiveOptions = WriterData & {
  readonly version: string
  /** Receives a message for the log. */
  readonly onNote: (text: string) => void
  /** The audit's logger. */
  readonly log?: Log
  /** A thread has exited unexpectedly, so the archive can no longer store or query. */
  readonly onFatal: (error: unknown) => void
  /** Reports the duration of each write transaction, for metrics. */
  readonly onWritten?: (seconds: number) => void
}

/**
 * The most bytes queued for the writer, except that a single batch may be larger. Further batches
 * are rejected as overloaded, and their exporters retry.
 */
const WAITING_BYTES_MAX = 64 * 1024 * 1024
/**
 * The most queries queued for the reader: about as many as it completes before a client times out.
 */
const QUERIES_MAX = 64
const CLOSE_MS_MAX = 2_500

export type StoreResult = DeliveryResult | { readonly type: 'overloaded' }
export type QueryResult =
  { readonly type: 'answer'; readonly json: string | null } | { readonly type: 'overloaded' }

type Batch = Omit<Delivery, 'id'>

export class Archive {
  readonly audit: AuditService
  readonly feed = new Feed()
  /** How often a file was found damaged or deleted. Copying starts over after each. */
  losses = 0
  private readonly options: ArchiveOptions
  private readonly writer: Worker
  private readonly reader: Worker
  private readonly pendingStores = new Map<number, (result: StoreResult) => void>()
  private readonly pendingQueries = new Map<number, (result: FromReader) => void>()
  /** Span counts by outcome. The status API calls them `fates`. */
  private readonly fates = { stored: 0, duplicate: 0, rejected: 0, expired: 0 }
  private segments: readonly SegmentView[] = []
  private keyHistory = NO_HISTORY
  private waitingBytes = 0
  private nextId = 1
  private isFull = false
  private isClosing = false

  /** Resolves once the segments are open. */
  static async start(options: ArchiveOptions): Promise<Archive> {
    const archive = new Archive(options)
    await archive.waitUntilOpen()
    return archive
  }

  private constructor(options: ArchiveOptions) {
    this.options = options
    this.audit = new AuditService(options.folder, options.log ?? (() => undefined))
    const { folder, sync, bytesMax, ageMsMax, bodyBytesMax } = options
    const bodyLimit = bodyBytesMax === undefined ? {} : { bodyBytesMax }
    this.writer = startWorker('writer-thread', { folder, sync, bytesMax, ageMsMax, ...bodyLimit })
    this.reader = startWorker('reader-thread', { folder, ageMsMax })
  }

  async store(batch: Batch): Promise<StoreResult> {
    const { length } = batch.body
    if (this.waitingBytes > 0 && this.waitingBytes + length > WAITING_BYTES_MAX) {
      return { type: 'overloaded' }
    }
    this.waitingBytes += length
    const id = this.nextId++
    const result = await new Promise<StoreResult>(resolve => {
      this.pendingStores.set(id, resolve)
      // Copy before transferring to the thread: the body may be a view of a larger buffer.
      const body = new Uint8Array(batch.body)
      this.postToWriter({ type: 'store', delivery: { ...batch, id, body } }, body)
    })
    this.waitingBytes -= length
    if (batch.encoding !== 'writes') this.countResult(result)
    if (result.type === 'stored' && (batch.encoding === 'writes' || result.hasRare))
      await this.feed.publish()
    return result
  }

  /** Stores a page of another archive's feed. Resolves to false if the disk is full. */
  async storeCopy(page: FeedPage): Promise<boolean> {
    if (page.runs.length + page.batches.length + page.blocks.length === 0) return true
    const id = this.nextId++
    const result = await new Promise<StoreResult>(resolve => {
      this.pendingStores.set(id, resolve)
      this.postToWriter({ type: 'copy', id, page })
    })
    return result.type === 'stored'
  }

  async query(query: ReaderQuery): Promise<QueryResult> {
    if (this.pendingQueries.size >= QUERIES_MAX) return { type: 'overloaded' }
    const id = this.nextId++
    const found = await new Promise<FromReader>(resolve => {
      this.pendingQueries.set(id, resolve)
      this.postToReader({ type: 'query', id, query })
    })
    if (found.type === 'failed') throw new Error(`query failed: ${found.reason}`)
    return { type: 'answer', json: found.json }
  }

  status(): ArchiveStatus {
    const { bytesMax, ageMsMax, version } = this.options
    const { segments } = this
    const { spans, startMin, startMax } = extentOf(segments)
    return {
      version,
      schemaVersion: SCHEMA_VERSION,
      spans,
      bytes: segments.reduce((sum, { bytes }) => sum + bytes, this.keyHistory.bytes),
      oldestMicros: spans === 0 ? null : startMin,
      newestMicros: spans === 0 ? null : startMax,
      segments: segments.length,
      fates: { ...this.fates },
      bounds: { bytesMax, ageMsMax },
      refusing: this.isFull ? 'the disk is full' : null,
      retention: retentionOf(segments),
      keyHistory: this.keyHistory,
    }
  }

  /** Stops both threads, after the writer has stored the queued batches. */
  async close(): Promise<void> {
    this.isClosing = true
    const ended = [this.writer, this.reader].map(
      worker => new Promise<void>(resolve => worker.once('exit', () => resolve())),
    )
    this.postToWriter({ type: 'close' })
    this.postToReader({ type: 'close' })
    const late = new Promise<void>(resolve => setTimeout(resolve, CLOSE_MS_MAX).unref())
    await Promise.race([Promise.all(ended), late])
    this.audit.close()
  }

  private waitUntilOpen(): Promise<void> {
    return new Promise((resolve, reject) => {
      let isOpen = false
      const fail = (error: unknown): void => {
        reject(error) // during startup, the caller of `start` reports the error
        if (isOpen && !this.isClosing) this.options.onFatal(error)
      }
      for (const worker of [this.writer, this.reader]) {
        worker.on('error', fail)
        worker.on('exit', () => {
          if (!this.isClosing) fail(new Error('an archive thread exited'))
        })
      }
      this.writer.on('message', (message: FromWriter) => {
        this.onWriter(message)
        if (message.type !== 'segments') return
        isOpen = true
        resolve()
      })
      this.reader.on('message', (message: FromReader) => {
        this.pendingQueries.get(message.id)?.(message)
        this.pendingQueries.delete(message.id)
      })
    })
  }

  private onWriter(message: FromWriter): void {
    switch (message.type) {
      case 'segments':
        this.updateSegments(message.segments)
        return
      case 'results':
        // Tell the reader about new segments first, so that an acknowledged span can be queried.
        this.updateSegments(message.segments)
        this.options.onWritten?.(message.seconds)
        for (const { id, result } of message.results) {
          this.pendingStores.get(id)?.(result)
          this.pendingStores.delete(id)
        }
        return
      case 'writesStored':
        this.pendingStores.get(message.id)?.(message.result)
        this.pendingStores.delete(message.id)
        return
      case 'history':
        this.keyHistory = message.usage
        return
      case 'evidence':
        this.audit.observe(message.evidence)
        return
      case 'note':
        this.losses += 1
        this.options.onNote(message.text)
        return
      case 'closed':
        return
    }
  }

  private updateSegments(segments: readonly SegmentView[]): void {
    const before = this.segments
    this.segments = segments
    const isSame =
      before.length === segments.length &&
      segments.every(
        ({ number, isActive }, at) =>
          before[at]?.number === number && before[at]?.isActive === isActive,
      )
    if (isSame) return
    // An active segment can still receive spans with any start time, so every search includes it.
    const anyTime = { startMin: 0, startMax: Number.MAX_SAFE_INTEGER }
    const readable = segments.map(segment =>
      segment.isActive ? { ...segment, ...anyTime } : segment,
    )
    this.postToReader({ type: 'segments', segments: readable })
  }

  private countResult(result: StoreResult): void {
    if (result.type === 'noRoom' && !this.isFull) this.options.onNote('the disk is full')
    if (result.type === 'noRoom') this.isFull = true
    // The number of spans in a malformed batch is unknown: count it as one.
    if (result.type === 'bad') this.fates.rejected += 1
    if (result.type !== 'stored') return
    if (this.isFull) this.options.onNote('disk space is available again')
    this.isFull = false
    for (const outcome of ['stored', 'duplicate', 'rejected', 'expired'] as const) {
      this.fates[outcome] += result[outcome]
    }
  }

  private postToWriter(message: ToWriter, body?: Uint8Array<ArrayBuffer>): void {
    this.writer.postMessage(message, body === undefined ? [] : [body.buffer])
  }

  private postToReader(message: ToReader): void {
    this.reader.postMessage(message)
  }
}
