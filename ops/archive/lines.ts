// Converts stored spans for the archive's responses: whole spans, and the rows of its lists.

import type {
  ArchivedSpan,
  Attributes,
  AttributeValue,
  HandoffLine,
  HandoffSide,
  InstanceLine,
  SpanLine,
  TimelineLine,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { AttributeList, OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { eventsOf } from './instance-events.ts'
import { pauseOf } from './pause.ts'
import { timelineText } from './timeline-text.ts'

/** The spans on the timeline: rare events that concern a whole replica, group or cluster. */
export const TIMELINE_NAMES: readonly string[] = [
  SPAN.election,
  SPAN.leadership,
  SPAN.members,
  SPAN.change,
  SPAN.fleet,
  SPAN.reconfiguration,
  SPAN.recovery,
  SPAN.snapshot,
  SPAN.catchUp,
]

const KINDS = ['unspecified', 'internal', 'server', 'client', 'producer', 'consumer'] as const
const STATUSES = ['unset', 'ok', 'error'] as const

export function archivedSpan(span: OtlpSpan): ArchivedSpan {
  const { traceId, spanId, name, startMicros, durationMicros, author } = span
  const events = eventsOf(span).map(event => ({
    name: event.name,
    atMicros: event.atMicros,
    attributes: toRecord(event.attributes),
  }))
  return {
    ...{ traceId, spanId, name, startMicros, durationMicros },
    parentSpanId: span.parentSpanId === '' ? null : span.parentSpanId,
    kind: KINDS[span.kind] ?? 'unspecified',
    node: author.node,
    service: author.service,
    gid: numberAt(span.attributes, ATTR.group) ?? author.gid,
    replica: numberAt(span.attributes, ATTR.replica) ?? author.replica,
    status: STATUSES[span.status] ?? 'unset',
    statusMessage: span.statusMessage === '' ? null : span.statusMessage,
    attributes: toRecord(span.attributes),
    events: events.sort((one, other) => one.atMicros - other.atMicros),
    links: [...span.links],
  }
}

export function spanLine(span: OtlpSpan): SpanLine {
  const { traceId, spanId, name, startMicros, durationMicros, node, ...rest } = archivedSpan(span)
  const { gid, replica, status } = rest
  const owner =
    numberAt(span.attributes, ATTR.decidedGroup) ?? numberAt(span.attributes, ATTR.targetGroup)
  return {
    ...(owner && owner !== gid ? { owner } : {}),
    ...{ traceId, spanId, name, startMicros, durationMicros, node, gid, replica, status },
    slot: numberAt(span.attributes, ATTR.slot),
    shard: numberAt(span.attributes, ATTR.shard),
    config: numberAt(span.attributes, ATTR.config),
    outcome: textAt(span.attributes, ATTR.outcome),
  }
}

export function instanceLine(span: OtlpSpan): InstanceLine {
  const { traceId, spanId, startMicros, durationMicros, events, ...rest } = archivedSpan(span)
  const attributes = span.attributes
  const after = (name: string): number | null => {
    const found = events.find(event => event.name === name)
    return found === undefined ? null : found.atMicros - startMicros
  }
  return {
    ...{ traceId, spanId, startMicros, durationMicros, node: rest.node, replica: rest.replica },
    gid: rest.gid ?? 0,
    slot: numberAt(attributes, ATTR.slot) ?? 0,
    ballot: textAt(attributes, ATTR.ballot),
    origin: textAt(attributes, ATTR.origin),
    path: textAt(attributes, ATTR.path),
    outcome: textAt(attributes, ATTR.outcome),
    commands: numberAt(attributes, ATTR.commands),
    bytes: numberAt(attributes, ATTR.bytes),
    quorum: numberAt(attributes, ATTR.quorum),
    members: numberAt(attributes, ATTR.members),
    proposedMicros: after(EVENT.proposed),
    decidedMicros: after(EVENT.decided),
    appliedMicros: after(EVENT.applied),
    acceptors: events.flatMap(event => {
      const acceptor = event.attributes[ATTR.acceptor]
      if (event.name !== EVENT.accepted || typeof acceptor !== 'number') return []
      const durable = event.attributes[ATTR.durable]
      return {
        acceptor,
        atMicros: event.atMicros - startMicros,
        durableMicros: typeof durable === 'number' ? durable : null,
        madeQuorum: event.attributes[ATTR.isQuorum] === true,
      }
    }),
  }
}

/**
 * Merges both sides of a handoff. If several leaders traced a side, the last one's span is used.
 */
export function handoffLine(
  config: number,
  shard: number,
  spans: readonly OtlpSpan[],
): HandoffLine {
  const ordered = [...spans].sort((one, other) => one.startMicros - other.startMicros)
  const start = Math.min(...ordered.map(span => span.startMicros))
  const end = Math.max(...ordered.map(span => span.startMicros + span.durationMicros))
  const last = <T>(read: (list: AttributeList) => T | null): T | null =>
    ordered.reduce<T | null>((found, span) => read(span.attributes) ?? found, null)
  const max = (key: string): number | null => {
    const values = ordered.flatMap(span => numberAt(span.attributes, key) ?? [])
    return values.length === 0 ? null : Math.max(...values)
  }
  const side = (name: string): OtlpSpan | undefined =>
    ordered.filter(span => textAt(span.attributes, ATTR.side) === name).at(-1)
  const outcomes = ordered.flatMap(span => textAt(span.attributes, ATTR.outcome) ?? [])
  return {
    traceId: ordered[0]?.traceId ?? '',
    ...{ config, shard, startMicros: start, durationMicros: end - start },
    from: last(list => numberAt(list, ATTR.from)),
    to: last(list => numberAt(list, ATTR.to)),
    pauseMicros: pauseOf(ordered.map(span => ({ events: eventsOf(span) }))),
    keys: max(ATTR.keys),
    bytes: max(ATTR.shardBytes),
    chunks: max(ATTR.chunks),
    outcome: outcomes.find(outcome => outcome !== 'ok') ?? outcomes[0] ?? null,
    // The API calls the source `giver` and the destination `taker`.
    giver: handoffSide(side('giver')),
    taker: handoffSide(side('taker')),
  }
}

function handoffSide(span: OtlpSpan | undefined): HandoffSide | null {
  if (span === undefined) return null
  const { spanId, gid, node, startMicros, durationMicros, status } = archivedSpan(span)
  const outcome = textAt(span.attributes, ATTR.outcome)
  return { spanId, gid, node, startMicros, durationMicros, outcome, status }
}

export function timelineLine(span: OtlpSpan): TimelineLine {
  const whole = archivedSpan(span)
  const { traceId, spanId, name, startMicros, durationMicros, node, gid, replica, status } = whole
  return {
    ...{ traceId, spanId, name, startMicros, durationMicros, node, gid, replica, status },
    config: numberAt(span.attributes, ATTR.config),
    outcome: textAt(span.attributes, ATTR.outcome),
    text: timelineText(whole),
  }
}

/**
 * Converts a list of alternating names and values to an object. `Object.fromEntries` creates own
 * properties, so an attribute named `__proto__` is safe.
 */
function toRecord(list: AttributeList): Attributes {
  const entries: [string, AttributeValue][] = []
  for (let at = 0; at < list.length; at += 2) {
    const name = String(list[at])
    // Packed timings are returned as events instead.
    if (name !== ATTR.packed) entries.push([name, list[at + 1] ?? ''])
  }
  return Object.fromEntries(entries)
}

export function numberAt(list: AttributeList, key: string): number | null {
  const value = valueAt(list, key)
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : null
}

export function textAt(list: AttributeList, key: string): string | null {
  const value = valueAt(list, key)
  return typeof value === 'string' ? value : null
}

function valueAt(list: AttributeList, key: string): AttributeValue | undefined {
  for (let at = 0; at < list.length; at += 2) if (list[at] === key) return list[at + 1]
  return undefined
}
