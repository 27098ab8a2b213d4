// Exports spans to one receiver, one batch at a time, after a short delay that lets batches fill.
// While the receiver is unavailable, the batch is retried with backoff and the queue grows. Spans
// are built just before sending, which keeps the queue small.

import { Histogram, LATENCY_SECONDS } from '../../base/histogram.ts'
import { alignedDelay } from '../../process/aligned-timer.ts'
import type { SpanSource } from './span.ts'
import { QUEUE_BOUNDS, type QueueBounds, type Queued, SpanQueue } from './span-queue.ts'

/** The outcome of one attempt to send a batch. */
export type Sent =
  /** The batch was accepted, except for `rejected` spans. `reason` is the receiver's message. */
  | { readonly type: 'sent'; readonly rejected: number; readonly reason: string }
  /** The batch was rejected permanently. */
  | { readonly type: 'refused'; readonly reason: string }
  /** The receiver is unavailable, and the batch should be retried. */
  | {
      readonly type: 'away'
      readonly reason: string
      /** Whether the receiver accepted the connection but did not respond. */
      readonly isSilent: boolean
      /** The delay that the receiver requested with Retry-After, if any. */
      readonly retryMs: number | null
    }

/** Encodes a batch once, and returns a function that sends it and may be called for each retry. */
export type Sender = (batch: readonly Queued[]) => () => Promise<Sent>

export type ExportOptions = {
  readonly send: Sender
  /** Called with the reason when the receiver is unavailable, and with null when it is back. */
  readonly onAway?: (reason: string | null) => void
  /** Called when the receiver permanently rejects spans; `spans` is 0 for a mere warning. */
  readonly onRefused?: (reason: string, spans: number) => void
  /**
   * A batch is dropped after this many attempts without a response, since it may be what crashes
   * the receiver.
   */
  readonly silencesMax?: number
  readonly bounds?: QueueBounds
  readonly batchSpans?: number
  readonly delayMs?: number
  readonly retryMsMin?: number
  /** How long the receiver may be unavailable before `onAway` is called. */
  readonly quietMs?: number
}

/**
 * The delay in which a batch fills. A killed process may lose the spans of this time; a shorter
 * delay would cost the archive more transactions.
 */
const DELAY_MS = 500
const BATCH_SPANS = 512
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 5_000
/**
 * How long an outage goes unreported: enough for a receiver to restart. Spans are queued meanwhile.
 */
const QUIET_MS = 30_000

export class SpanExport {
  readonly queue: SpanQueue
  /** The duration of each attempt to send a batch, successful or not, in seconds. */
  readonly sendings = new Histogram(LATENCY_SECONDS)
  private readonly options: ExportOptions
  private readonly batchSpans: number
  private timer: NodeJS.Timeout | null = null
  private sending: Promise<void> | null = null
  private inFlight: readonly Queued[] = []
  /** Interrupts the current wait. */
  private interrupt: () => void = () => undefined
  private retryMs: number
  /** When the receiver became unavailable, in ms; null while it responds. */
  private unavailableSince: number | null = null
  private isOutageReported = false
  private isStopping = false

  constructor(options: ExportOptions) {
    this.options = options
    this.batchSpans = options.batchSpans ?? BATCH_SPANS
    this.queue = new SpanQueue(options.bounds ?? QUEUE_BOUNDS)
    this.retryMs = options.retryMsMin ?? RETRY_MS_MIN
  }

  /** The number of spans that are not sent yet. */
  get waiting(): number {
    return this.queue.size + this.inFlight.length
  }

  add(source: SpanSource): void {
    this.queue.add(source)
    if (this.sending !== null) return
    if (this.queue.size >= this.batchSpans && this.unavailableSince === null) this.begin()
    else this.arm()
  }

  /**
   * Sends the queued spans for up to `graceMs`, and counts the rest as dropped. The batch in flight
   * gets one immediate retry, which is safe because receivers ignore duplicates.
   */
  async stop(graceMs: number): Promise<void> {
    this.isStopping = true
    this.interrupt()
    const end = new Promise<'over'>(resolve => setTimeout(() => resolve('over'), graceMs))
    while (this.sending !== null || this.queue.size > 0) {
      if (this.sending === null) this.begin()
      if ((await Promise.race([this.sending, end])) === 'over') break
    }
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    this.end('dropped')
    this.queue.count(this.queue.take(Number.POSITIVE_INFINITY), 'dropped')
  }

  private arm(): void {
    if (this.timer !== null || this.isStopping) return
    const { delayMs = alignedDelay(DELAY_MS) } = this.options
    this.timer = setTimeout(() => {
      this.timer = null
      this.begin()
    }, delayMs)
    this.timer.unref()
  }

  private begin(): void {
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    if (this.sending !== null || this.queue.size === 0) return
    this.sending = this.sendBatch(this.queue.take(this.batchSpans)).finally(() => {
      this.sending = null
      if (this.queue.size >= this.batchSpans) this.begin()
      else if (this.queue.size > 0) this.arm()
    })
  }

  private async sendBatch(batch: readonly Queued[]): Promise<void> {
    const { silencesMax = Number.POSITIVE_INFINITY } = this.options
    let silences = 0
    this.inFlight = batch
    const send = this.options.send(batch)
    while (this.inFlight === batch) {
      const isLast = this.isStopping
      const startedAt = performance.now()
      const sent = await (isLast ? send() : this.interruptible(send()))
      if (sent === 'interrupted') continue
      this.sendings.add((performance.now() - startedAt) / 1000)
      this.noteAway(sent.type === 'away' ? sent.reason : null)
      if (sent.type !== 'away') this.finish(sent)
      else if (isLast) this.end('dropped')
      else {
        silences += Number(sent.isSilent)
        if (silences >= silencesMax) this.finish({ type: 'refused', reason: sent.reason })
        else await this.interruptible(this.pause(sent.retryMs))
      }
    }
  }

  private finish(sent: Exclude<Sent, { readonly type: 'away' }>): void {
    const { length } = this.inFlight
    const refused = sent.type === 'refused' ? length : Math.min(sent.rejected, length)
    if (refused > 0 || sent.reason !== '') this.options.onRefused?.(sent.reason, refused)
    // The receiver does not say which spans it rejected, so the last ones are counted.
    this.queue.count(this.inFlight.slice(length - refused), 'failed')
    this.inFlight = this.inFlight.slice(0, length - refused)
    this.end('sent')
  }

  /**
   * Lets `stop` interrupt a wait. Racing against one long-lived promise instead would leak a
   * callback per wait.
   */
  private interruptible<Value>(waitedFor: Promise<Value>): Promise<Value | 'interrupted'> {
    return new Promise((resolve, reject) => {
      this.interrupt = () => resolve('interrupted')
      if (this.isStopping) this.interrupt()
      waitedFor.then(resolve, reject)
    })
  }

  /** Counts the spans of the batch in flight under this result, and forgets the batch. */
  private end(result: 'sent' | 'dropped'): void {
    this.queue.count(this.inFlight, result)
    this.inFlight = []
  }

  private noteAway(reason: string | null): void {
    const { retryMsMin = RETRY_MS_MIN, quietMs = QUIET_MS, onAway } = this.options
    const now = performance.now()
    const isBack = reason === null
    this.retryMs = isBack ? retryMsMin : Math.min(RETRY_MS_MAX, 2 * this.retryMs)
    this.unavailableSince = isBack ? null : (this.unavailableSince ?? now)
    const isLong = this.unavailableSince !== null && now - this.unavailableSince >= quietMs
    if (isBack ? !this.isOutageReported : this.isOutageReported || !isLong) return
    this.isOutageReported = !isBack
    onAway?.(reason)
  }

  /**
   * Waits for Retry-After, or else for the backoff. Jitter spreads the retries, since all nodes
   * lose the receiver at once.
   */
  private pause(askedMs: number | null): Promise<void> {
    const waitMs = askedMs ?? this.retryMs * (0.75 + Math.random() / 2)
    return new Promise(resolve => setTimeout(resolve, waitMs).unref())
  }
}
