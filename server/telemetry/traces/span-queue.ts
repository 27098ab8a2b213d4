// The bounded queue of spans for export. As it fills, the spans of uneventful Paxos instances are
// first *thinned* (sent without their events), then frequent spans are dropped, and finally all new
// ones; each case is counted. The OpenTelemetry SDK's queue is not used, because it drops spans
// silently and takes ten times the memory.

import { SPAN, type SpanName } from '../otlp/span-model.ts'
import type { SpanSource } from './span.ts'

/** The outcomes of finished spans. Each span is counted once. */
export type SpanResults = {
  /** Delivered whole. */
  exported: number
  /** Delivered without its events. */
  thinned: number
  /** The queue was full, or the process stopped first. */
  dropped: number
  /** The receiver rejected it permanently. */
  failed: number
}

export type SpanCounters = Readonly<Record<SpanName, SpanResults>>

export type Queued = { readonly source: SpanSource; readonly isThin: boolean }

export type QueueBounds = {
  /** The queue length from which ordinary instances are thinned. */
  readonly thinFrom: number
  /** The queue length from which frequent spans are dropped. */
  readonly many: number
  /** The queue length from which all new spans are dropped. */
  readonly max: number
}

/**
 * The default bounds. At about 0.5 KB per span, a full queue takes 16 MB and holds half a minute of
 * a busy leader's spans.
 */
export const QUEUE_BOUNDS: QueueBounds = { thinFrom: 8_192, many: 32_768, max: 34_816 }

/** Spans whose number grows with load or time. They must not crowd out the rare ones. */
export const MANY: ReadonlySet<SpanName> = new Set([
  SPAN.instance,
  SPAN.accept,
  SPAN.request,
  SPAN.write,
  SPAN.lockWait,
  SPAN.ownership,
  SPAN.comparison,
])

export class SpanQueue {
  readonly counters: SpanCounters
  private readonly bounds: QueueBounds
  private items: Queued[] = []
  private first = 0

  constructor(bounds: QueueBounds = QUEUE_BOUNDS) {
    this.bounds = bounds
    this.counters = emptySpanCounters()
  }

  get size(): number {
    return this.items.length - this.first
  }

  add(source: SpanSource): void {
    const { size } = this
    const { thinFrom, many, max } = this.bounds
    if (size >= max || (size >= many && MANY.has(source.name))) {
      this.counters[source.name].dropped += 1
      return
    }
    this.items.push({ source, isThin: size >= thinFrom && source.isOrdinary })
  }

  /** Removes and returns the oldest spans. */
  take(countMax: number): readonly Queued[] {
    const end = Math.min(this.items.length, this.first + countMax)
    const taken = this.items.slice(this.first, end)
    this.first = end
    if (this.first === this.items.length || this.first >= COMPACTION_BATCH) {
      this.items = this.items.slice(this.first)
      this.first = 0
    }
    return taken
  }

  count(queued: readonly Queued[], result: 'sent' | 'dropped' | 'failed'): void {
    for (const { source, isThin } of queued) {
      const results = this.counters[source.name]
      if (result !== 'sent') results[result] += 1
      else if (isThin) results.thinned += 1
      else results.exported += 1
    }
  }
}

/** Taken spans are removed from the array in batches of this size. */
const COMPACTION_BATCH = 1_024

export function emptySpanCounters(): SpanCounters {
  const none = (): SpanResults => ({ exported: 0, thinned: 0, dropped: 0, failed: 0 })
  return {
    [SPAN.instance]: none(),
    [SPAN.accept]: none(),
    [SPAN.election]: none(),
    [SPAN.leadership]: none(),
    [SPAN.members]: none(),
    [SPAN.catchUp]: none(),
    [SPAN.snapshot]: none(),
    [SPAN.recovery]: none(),
    [SPAN.reconfiguration]: none(),
    [SPAN.handoff]: none(),
    [SPAN.atomic]: none(),
    [SPAN.change]: none(),
    [SPAN.action]: none(),
    [SPAN.request]: none(),
    [SPAN.write]: none(),
    [SPAN.lockWait]: none(),
    [SPAN.ownership]: none(),
    [SPAN.configuration]: none(),
    [SPAN.comparison]: none(),
    [SPAN.checksum]: none(),
    [SPAN.fleet]: none(),
  }
}
