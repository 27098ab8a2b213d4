// Places Paxos instances and transactions, which have traces of their own, below the requests that
// they served.

import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'

/**
 * The spans to draw. An instance appears once below each of its requests, in place of the leader's
 * copy of it. A lock wait is left to its request, which has it as a phase.
 */
export function nestedInRequests(spans: readonly ArchivedSpan[]): readonly ArchivedSpan[] {
  const named = (wanted: string): ArchivedSpan[] => spans.filter(({ name }) => name === wanted)
  const requests = new Map(named(SPAN.request).map(span => [span.spanId, span]))
  const [instances, writes] = [named(SPAN.instance), named(SPAN.write)]
  const parentOf = (span: ArchivedSpan): ArchivedSpan | undefined =>
    requests.get(span.parentSpanId ?? '')
  const servedBy = (span: ArchivedSpan): ReadonlySet<ArchivedSpan> =>
    new Set([
      ...[...requests.values()].filter(request => refersTo(request, span)),
      ...writes.filter(write => refersTo(write, span)).flatMap(write => parentOf(write) ?? []),
    ])
  return spans.flatMap(span => {
    if (span.name === SPAN.lockWait && parentOf(span)) return []
    if (span.name === SPAN.write && instances.some(one => refersTo(span, one))) return []
    const parents =
      span.name === SPAN.instance || span.name === SPAN.atomic ? [...servedBy(span)] : []
    if (parents.length === 0) return span
    return parents.map(({ spanId, startMicros }) => ({
      ...instanceFrom(span, startMicros),
      parentSpanId: spanId,
    }))
  })
}

/** The instance without the time before `micros` that other requests spent in its queue. */
export function instanceFrom(instance: ArchivedSpan, micros: number): ArchivedSpan {
  const proposed = instance.events.find(({ name }) => name === EVENT.proposed)
  const startMicros = Math.min(micros, proposed?.atMicros ?? instance.startMicros)
  if (startMicros <= instance.startMicros) return instance
  return {
    ...instance,
    startMicros,
    durationMicros: instance.startMicros + instance.durationMicros - startMicros,
    events: instance.events.map(one => ({ ...one, atMicros: Math.max(startMicros, one.atMicros) })),
  }
}

/** A request that was forwarded to another group names its slot, but has no link to it. */
function refersTo({ links, attributes }: ArchivedSpan, target: ArchivedSpan): boolean {
  if (links.some(({ spanId }) => spanId === target.spanId)) return true
  if (target.name !== SPAN.instance || ATTR.readPath in attributes) return false
  return (
    attributes[ATTR.decidedGroup] === target.gid &&
    attributes[ATTR.decidedSlot] === target.attributes[ATTR.slot]
  )
}
