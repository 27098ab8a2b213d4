// The way of spans to one receiver: they wait a moment, so that many go together, and are sent one
// batch at a time. While the receiver is away the batch is kept and sent again, ever more rarely, and
// the queue fills. Spans are made right before they are sent: what waits stays small.

import { Histogram, LATENCY_SECONDS } from '../../base/histogram.ts'
import type { SpanSource } from './span.ts'
import { QUEUE_BOUNDS, type QueueBounds, type Queued, SpanQueue } from './span-queue.ts'

/** What became of one sending of a batch. */
export type Sent =
  /** The receiver has it, but for so many spans; it does not say which. `reason`: what it tells people. */
  | { readonly type: 'sent'; readonly rejected: number; readonly reason: string }
  /** Sending it again would not help. */
  | { readonly type: 'refused'; readonly reason: string }
  /** Another time. `isSilent`: it was reached, and said nothing. `retryMs`: as long as it asks for. */
  | {
      readonly type: 'away'
      readonly reason: string
      readonly isSilent: boolean
      readonly retryMs: number | null
    }

/** Turns a batch into what goes over the network, once; the result may be called again and again. */
export type Sender = (batch: readonly Queued[]) => () => Promise<Sent>

export type ExportOptions = {
  readonly send: Sender
  /** The receiver went away, with the reason; null: it is back. */
  readonly onAway?: (reason: string | null) => void
  /** Of a batch it has so many spans not, and will not have them; 0: it only has something to say. */
  readonly onRefused?: (reason: string, spans: number) => void
  /** A batch that meets nothing but silence so often is given up: it may be what the receiver dies of. */
  readonly silencesMax?: number
  readonly bounds?: QueueBounds
  readonly batchSpans?: number
  readonly delayMs?: number
  readonly retryMsMin?: number
  /** So long it may be away before that is told. */
  readonly quietMs?: number
}

/** What a process that is killed may lose. Each batch is a request, and a transaction of the archive. */
const DELAY_MS = 500
const BATCH_SPANS = 512
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 5_000
/** Who is started at the same time, or again, is there by then; nothing is lost meanwhile. */
const QUIET_MS = 30_000

export class SpanExport {
  readonly queue: SpanQueue
  /** How long each sending of a batch took, in vain or not, in seconds. */
  readonly sendings = new Histogram(LATENCY_SECONDS)
  private readonly options: ExportOptions
  private readonly batchSpans: number
  private timer: NodeJS.Timeout | null = null
  private sending: Promise<void> | null = null
  private underWay: readonly Queued[] = []
  /** Ends the wait that is under way. */
  private hurry: () => void = () => undefined
  private retryMs: number
  /** When it was first missed, ms; null: it answers. */
  private awaySince: number | null = null
  private isAwayTold = false
  private isStopping = false

  constructor(options: ExportOptions) {
    this.options = options
    this.batchSpans = options.batchSpans ?? BATCH_SPANS
    this.queue = new SpanQueue(options.bounds ?? QUEUE_BOUNDS)
    this.retryMs = options.retryMsMin ?? RETRY_MS_MIN
  }

  /** Spans that are not sent yet. */
  get waiting(): number {
    return this.queue.size + this.underWay.length
  }

  add(source: SpanSource): void {
    this.queue.add(source)
    if (this.sending !== null) return
    if (this.queue.size >= this.batchSpans && this.awaySince === null) this.begin()
    else this.arm(this.options.delayMs ?? DELAY_MS)
  }

  /**
   * Sends what waits, for up to `graceMs`; what is left then is counted as dropped. Whatever was
   * being waited for, the batch under way is tried once more at once: receivers know doubles.
   */
  async stop(graceMs: number): Promise<void> {
    this.isStopping = true
    this.hurry()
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

  private arm(delayMs: number): void {
    if (this.timer !== null || this.isStopping) return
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
      else if (this.queue.size > 0) this.arm(this.options.delayMs ?? DELAY_MS)
    })
  }

  private async sendBatch(batch: readonly Queued[]): Promise<void> {
    const { silencesMax = Number.POSITIVE_INFINITY } = this.options
    let silences = 0
    this.underWay = batch
    const send = this.options.send(batch)
    while (this.underWay === batch) {
      const isLast = this.isStopping
      const startedAt = performance.now()
      const sent = await (isLast ? send() : this.orHurry(send()))
      if (sent === 'hurry') continue
      this.sendings.add((performance.now() - startedAt) / 1000)
      this.noteAway(sent.type === 'away' ? sent.reason : null)
      if (sent.type !== 'away') this.finish(sent)
      else if (isLast) this.end('dropped')
      else {
        silences += Number(sent.isSilent)
        if (silences >= silencesMax) this.finish({ type: 'refused', reason: sent.reason })
        else await this.orHurry(this.pause(sent.retryMs))
      }
    }
  }

  private finish(sent: Exclude<Sent, { readonly type: 'away' }>): void {
    const { length } = this.underWay
    const refused = sent.type === 'refused' ? length : Math.min(sent.rejected, length)
    if (refused > 0 || sent.reason !== '') this.options.onRefused?.(sent.reason, refused)
    // Which ones it refused nobody knows: the last stand for them.
    this.queue.count(this.underWay.slice(length - refused), 'failed')
    this.underWay = this.underWay.slice(0, length - refused)
    this.end('sent')
  }

  /** Not by a race with one promise for all waits: it would keep something of each for ever. */
  private orHurry<Value>(waitedFor: Promise<Value>): Promise<Value | 'hurry'> {
    return new Promise((resolve, reject) => {
      this.hurry = () => resolve('hurry')
      if (this.isStopping) this.hurry()
      waitedFor.then(resolve, reject)
    })
  }

  /** Counts the batch under way, once. */
  private end(fate: 'sent' | 'dropped'): void {
    this.queue.count(this.underWay, fate)
    this.underWay = []
  }

  private noteAway(reason: string | null): void {
    const { retryMsMin = RETRY_MS_MIN, quietMs = QUIET_MS, onAway } = this.options
    const now = performance.now()
    const isBack = reason === null
    this.retryMs = isBack ? retryMsMin : Math.min(RETRY_MS_MAX, 2 * this.retryMs)
    this.awaySince = isBack ? null : (this.awaySince ?? now)
    const isLong = this.awaySince !== null && now - this.awaySince >= quietMs
    if (isBack ? !this.isAwayTold : this.isAwayTold || !isLong) return
    this.isAwayTold = !isBack
    onAway?.(reason)
  }

  /** As long as the receiver asks for, or with jitter: all nodes lost the same one at the same time. */
  private pause(askedMs: number | null): Promise<void> {
    const waitMs = askedMs ?? this.retryMs * (0.75 + Math.random() / 2)
    return new Promise(resolve => setTimeout(resolve, waitMs).unref())
  }
}
