// Spans for events that every replica of a group sees; only the leader writes them. A follower
// holds its copies briefly, and writes them if it becomes leader, since the previous leader may
// have died before writing them. So the same event may be traced twice, by different replicas.

import type { SpanSource } from './span.ts'
import type { SpanContext } from './span-context.ts'

/**
 * How long a follower holds a span. An election takes about a second, so an older span has been
 * written by the leader of its time.
 */
export const HELD_MICROS = 10_000_000
export const HELD_MAX = 1_000

export class HeldSpans {
  private readonly context: SpanContext
  private held: { readonly at: number; readonly source: SpanSource }[] = []

  constructor(context: SpanContext) {
    this.context = context
  }

  emit(source: SpanSource): void {
    const { context } = this
    if (context.leading !== null) return context.spans(source)
    this.forget()
    // Drop the oldest: the newest are the most likely to be unwritten.
    if (this.held.length >= HELD_MAX) this.held.shift()
    this.held.push({ at: context.now, source })
  }

  /** Writes the held spans, once this replica leads. */
  release(): void {
    this.forget()
    for (const { source } of this.held) this.context.spans(source)
    this.held = []
  }

  private forget(): void {
    const since = this.context.now - HELD_MICROS
    while (this.held[0] !== undefined && this.held[0].at < since) this.held.shift()
  }
}
