// Decoded spans of each retention class, cheap enough to make by the hundred thousand.

import type { OtlpSpan } from '../../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'

const AUTHOR = { node: 'kv1a', service: 'shardkv', namespace: 'test', gid: 1, replica: 0 }
const KINDS = {
  ordinary: { name: SPAN.instance, attributes: [ATTR.outcome, 'ok'] },
  slow: { name: SPAN.request, durationMicros: 300_000, attributes: [ATTR.outcome, 'ok'] },
  failed: { name: SPAN.request, status: 2, attributes: [ATTR.outcome, 'overloaded'] },
  election: { name: SPAN.election, attributes: [ATTR.outcome, 'won'] },
  handoff: { name: SPAN.handoff, attributes: [ATTR.outcome, 'ok'] },
}
export type SpanKind = keyof typeof KINDS

let made = 0

export function storedSpan(
  kind: SpanKind,
  startMs: number,
  more: Partial<OtlpSpan> = {},
): OtlpSpan {
  made += 1
  const id = made.toString(16).padStart(12, '0')
  return {
    traceId: id.padEnd(32, 'a'),
    spanId: id.padEnd(16, 'b'),
    parentSpanId: '',
    kind: 1,
    startMicros: startMs * 1000,
    durationMicros: 900,
    status: 1,
    statusMessage: '',
    events: [],
    links: [],
    author: AUTHOR,
    ...KINDS[kind],
    ...more,
  }
}

export function storedSpans(kind: SpanKind, startMs: number, count: number): OtlpSpan[] {
  return Array.from({ length: count }, () => storedSpan(kind, startMs))
}
