// Collects the spans that are made from events, on a clock that the test sets.

import type { Event } from '../../../server/base/contract.ts'
import type { SpanName } from '../../../server/telemetry/otlp/span-model.ts'
import { EventSpans } from '../../../server/telemetry/traces/event-spans.ts'
import type { Span } from '../../../server/telemetry/traces/span.ts'
import { SpanContext } from '../../../server/telemetry/traces/span-context.ts'

export const CLUSTER = 'test'
export const WALL_MS = 1_790_000_000_000

/** One replica's. */
export class SpanCollector {
  readonly spans: Span[] = []
  readonly context: SpanContext
  readonly events: EventSpans
  /** Of the clock, µs. */
  micros = 1_000_000

  constructor(gid = 1, replica = 0) {
    this.context = new SpanContext({
      cluster: CLUSTER,
      gid,
      replica,
      clock: () => this.micros,
      spans: source => this.spans.push(source.span(false)),
    })
    this.events = new EventSpans(this.context, 0)
  }

  /** At a time of the clock, µs; wall time goes with it. */
  tell(events: readonly Event[], micros: number = this.micros): void {
    this.micros = micros
    const wallMs = WALL_MS + Math.floor(micros / 1000)
    this.events.onEvents(events, { micros, wallMs })
  }

  named(name: SpanName): readonly Span[] {
    return this.spans.filter(span => span.name === name)
  }
}

/** µs since 1970 of a time of the collector's clock. */
export function wall(micros: number): number {
  return WALL_MS * 1000 + micros
}

/** Names of a span's events, in order. */
export function steps(span: Span | undefined): readonly string[] {
  return (span?.events ?? []).map(({ name }) => name)
}
