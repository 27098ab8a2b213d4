// The writer thread: decompresses and decodes batches, and stores those that arrived together in
// one transaction. A batch is acknowledged only after its transaction is written.

import { constants, setPriority } from 'node:os'
import { parentPort, workerData } from 'node:worker_threads'
import { gunzipSync } from 'node:zlib'
import { DecodeError } from '../../server/base/bytes.ts'
import { pauseAtExit } from '../../server/storage/threads.ts'
import {
  BadBody,
  BODY_BYTES_MAX,
  type OtlpSpan,
  type Received,
} from '../../server/telemetry/otlp/otlp-span.ts'
import { evidenceIn } from './audit/evidence.ts'
import type { FeedPage } from './copies/page.ts'
import { HistoryStore } from './history/history-store.ts'
import { decodeJsonSpans } from './otlp-json.ts'
import { ProtobufDecoder } from './otlp-protobuf.ts'
import { classOf, isRare } from './retention.ts'
import { DiskFull, SegmentStore, type Stored } from './segment-store.ts'
import { withSender } from './sender.ts'
import { Block, DamagedBlock } from './span-block.ts'
import {
  type Delivery,
  type DeliveryResult,
  type FromWriter,
  HELD_SPANS_MAX,
  type ToWriter,
  type WriterData,
} from './thread.ts'

/** Batches that arrive within this time are written together, in larger transactions and blocks. */
const BATCH_MS = 20
/** This many queued bytes are written without waiting for BATCH_MS. */
const BATCH_BYTES = 1024 * 1024
/**
 * Decoded batches are stored once they hold this many decompressed bytes, or HELD_SPANS_MAX spans.
 */
const HELD_BYTES_MAX = 32 * 1024 * 1024
/** The interval between checks for expired segments, and between releases of the page caches. */
const MAINTENANCE_MS = 5_000

const STORED: DeliveryResult = {
  type: 'stored',
  reason: '',
  stored: 0,
  duplicate: 0,
  expired: 0,
  rejected: 0,
}

type Decoded = { readonly id: number; readonly received: Received; readonly bytes: number }
type Result = { readonly id: number; readonly result: DeliveryResult }

/**
 * Lowers this thread's priority in favor of the machine's replicas: new spans can wait, clients
 * cannot. Queries keep theirs, since traces are wanted most while the CPU is full. Only Linux sets
 * priorities per thread.
 */
function yieldToReplicas(): void {
  try {
    if (process.platform === 'linux') setPriority(constants.priority.PRIORITY_BELOW_NORMAL)
  } catch {
    // A sandbox may forbid changing the priority, and correctness does not depend on it.
  }
}

class Writer {
  private readonly store: SegmentStore
  private readonly history: HistoryStore
  private readonly protobuf = new ProtobufDecoder()
  private waiting: Delivery[] = []
  private waitingBytes = 0
  private batchTimer: NodeJS.Timeout | null = null
  private readonly bodyBytesMax: number

  constructor(data: WriterData) {
    this.bodyBytesMax = data.bodyBytesMax ?? BODY_BYTES_MAX
    const onNote = (text: string): void => post({ type: 'note', text })
    const options = { ...data, nowMs: Date.now, onNote }
    this.store = new SegmentStore({ ...options, otherBytes: () => this.history.usage.bytes })
    this.history = new HistoryStore(options)
    this.maintainHistory()
    this.maintain()
    yieldToReplicas()
    post({ type: 'segments', segments: this.store.segments() })
    setInterval(() => {
      this.maintainHistory()
      this.store.releaseCaches()
      const hasDropped = this.store.dropDeleted()
      if (this.maintain() || hasDropped) post({ type: 'segments', segments: this.store.segments() })
    }, MAINTENANCE_MS)
  }

  onMessage(message: ToWriter): void {
    if (message.type === 'close') return this.close()
    if (message.type === 'copy')
      return post({ type: 'writesStored', id: message.id, result: this.storeCopy(message.page) })
    if (message.delivery.encoding === 'writes') {
      const { id, body } = message.delivery
      return post({ type: 'writesStored', id, result: this.storeWrites(body) })
    }
    this.waiting.push(message.delivery)
    this.waitingBytes += message.delivery.body.length
    if (this.waitingBytes >= BATCH_BYTES) return this.flush()
    this.batchTimer ??= setTimeout(() => this.flush(), BATCH_MS)
  }

  private flush(): void {
    if (this.batchTimer !== null) clearTimeout(this.batchTimer)
    this.batchTimer = null
    const deliveries = this.waiting
    this.waiting = []
    this.waitingBytes = 0
    if (deliveries.length === 0) return
    let results: Result[] = []
    let decoded: Decoded[] = []
    for (const delivery of deliveries) {
      const found = this.decode(delivery)
      if ('result' in found) results.push(found)
      else decoded.push(found)
      if (!isOverLimit(decoded)) continue
      this.write(decoded, results)
      results = []
      decoded = []
    }
    if (results.length > 0 || decoded.length > 0) this.write(decoded, results)
  }

  /** Stores `decoded`, then posts its results together with those of the `refused` batches. */
  private write(decoded: readonly Decoded[], refused: readonly Result[]): void {
    const startedAt = performance.now()
    const results = [...refused, ...this.storeBatches(decoded)]
    const seconds = (performance.now() - startedAt) / 1000
    this.maintain()
    post({ type: 'results', results, segments: this.store.segments(), seconds })
  }

  private decode({ id, encoding, isGzip, isFromNode, sender, body }: Delivery): Decoded | Result {
    try {
      const bytes = isGzip
        ? inflate(body, this.bodyBytesMax)
        : Buffer.from(body.buffer, body.byteOffset, body.length)
      const received = encoding === 'json' ? decodeJsonSpans(bytes) : this.protobuf.decode(bytes)
      // Post the evidence first, so that the audit also sees spans that are too old or too new to
      // store.
      if (isFromNode) post({ type: 'evidence', evidence: evidenceIn(received.spans) })
      const spans = sender ? received.spans.map(span => withSender(span, sender)) : received.spans
      return { id, received: { ...received, spans }, bytes: bytes.length }
    } catch (error) {
      if (!(error instanceof BadBody)) throw error
      const { isTooLarge, message: reason } = error
      return { id, result: { type: 'bad', isTooLarge, reason } }
    }
  }

  private storeBatches(decoded: readonly Decoded[]): readonly Result[] {
    if (decoded.length === 0) return []
    let counts: readonly Stored[]
    try {
      counts = this.store.store(decoded.map(({ received }) => received.spans))
    } catch (error) {
      if (!(error instanceof DiskFull)) throw error
      return decoded.map(({ id }) => ({ id, result: { type: 'noRoom' } }))
    }
    return decoded.map(({ id, received }, at) => {
      const count = counts[at] ?? { stored: 0, duplicate: 0, expired: 0, rejected: 0 }
      const rejected = count.rejected + received.rejected
      const reason = received.reason || reasonOf(count)
      const hasRare = received.spans.some(isRare)
      return {
        id,
        result: { type: 'stored', ...count, rejected, reason, ...(hasRare && { hasRare }) },
      }
    })
  }

  /**
   * Evicts and seals segments, and returns whether any changed. On a full disk sealing fails, and
   * is retried by the next call; eviction runs first and still works.
   */
  private maintain(): boolean {
    try {
      return this.store.maintain()
    } catch (error) {
      if (!(error instanceof DiskFull)) throw error
      return false
    }
  }

  private storeWrites(body: Uint8Array): DeliveryResult {
    try {
      this.history.append(body)
      return STORED
    } catch (error) {
      if (error instanceof DiskFull) return { type: 'noRoom' }
      if (!(error instanceof DecodeError)) throw error
      return { type: 'bad', isTooLarge: false, reason: `not a batch of writes: ${error.message}` }
    }
  }

  /** Copied spans are no evidence for the audit, which goes by the order in which nodes send. */
  private storeCopy({ runs, batches, blocks }: FeedPage): DeliveryResult {
    const bytesOf = ({ data }: { readonly data: string }): Buffer => Buffer.from(data, 'base64')
    try {
      this.history.appendCopies(
        runs.map(run => ({ ...run, data: () => bytesOf(run) })),
        batches.map(bytesOf),
      )
      if (blocks.length === 0) return STORED
      this.store.store(blocks.map(block => notableIn(bytesOf(block))))
    } catch (error) {
      if (!(error instanceof DiskFull)) throw error
      return { type: 'noRoom' }
    }
    this.maintain()
    post({ type: 'segments', segments: this.store.segments() })
    return STORED
  }

  private maintainHistory(): void {
    const before = this.history.usage
    try {
      this.history.maintain()
    } catch (error) {
      if (!(error instanceof DiskFull)) throw error
    }
    if (this.history.usage !== before) post({ type: 'history', usage: this.history.usage })
  }

  private close(): void {
    this.flush()
    this.history.close()
    this.store.close()
    post({ type: 'closed' })
    process.exit(0) // in a worker, this ends only the thread
  }
}

/** A damaged block has no spans that its own archive could read either. */
function notableIn(block: Buffer): readonly OtlpSpan[] {
  try {
    return new Block(block).spans().filter(span => classOf(span) !== 'ordinary')
  } catch (error) {
    if (!(error instanceof DamagedBlock)) throw error
    return []
  }
}

function isOverLimit(decoded: readonly Decoded[]): boolean {
  const spans = decoded.reduce((sum, { received }) => sum + received.spans.length, 0)
  const bytes = decoded.reduce((sum, one) => sum + one.bytes, 0)
  return spans >= HELD_SPANS_MAX || bytes >= HELD_BYTES_MAX
}

function reasonOf({ expired, rejected }: Stored): string {
  if (rejected > 0) return 'a span starts too far in the future: is the clock right?'
  return expired > 0 ? 'a span is older than the retention period' : ''
}

/** Decompresses a gzip body. Stops at `bytesMax`, which guards against decompression bombs. */
function inflate(body: Uint8Array, bytesMax: number): Buffer {
  try {
    return gunzipSync(body, { maxOutputLength: bytesMax })
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : ''
    if (code === 'ERR_BUFFER_TOO_LARGE') {
      throw new BadBody(`the body exceeds ${bytesMax} bytes when decompressed`, true)
    }
    throw new BadBody('the body is not gzip, as its Content-Encoding says')
  }
}

function post(message: FromWriter): void {
  parentPort?.postMessage(message)
}

pauseAtExit()
const writer = new Writer(workerData)
parentPort?.on('message', (message: ToWriter) => writer.onMessage(message))
