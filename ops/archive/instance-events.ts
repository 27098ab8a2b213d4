// Restores the events of Paxos instance spans that were sent in a compact form. Nodes pack the
// events into one array of numbers or, under load, summarize them in attributes
// (server/telemetry/otlp/span-model.ts). Code that reads spans then sees ordinary events only.

import type { AttributeValue } from '../../server/telemetry/otlp/archive-responses.ts'
import {
  type AttributeList,
  DURATION_MICROS_MAX,
  type OtlpEvent,
  type OtlpSpan,
} from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'

/** The span's own events, or those restored from its attributes. */
export function eventsOf(span: OtlpSpan): readonly OtlpEvent[] {
  if (span.events.length > 0 || span.name !== SPAN.instance) return span.events
  const packed = attributeOf(span, ATTR.packed)
  return packed === undefined ? summaryEvents(span) : packedEvents(span, packed)
}

function summaryEvents(span: OtlpSpan): readonly OtlpEvent[] {
  const acceptors = attributeOf(span, ATTR.acceptors)
  if (typeof acceptors !== 'string') return []
  const quorum = attributeOf(span, ATTR.quorum)
  const accepted = acceptors.split(',').flatMap((text, index) => {
    return acceptedEvent(text, span.startMicros, index + 1 === quorum)
  })
  const plain = [
    [EVENT.proposed, ATTR.proposedAfter],
    [EVENT.decided, ATTR.decidedAfter],
    [EVENT.applied, ATTR.appliedAfter],
  ] as const
  const others = plain.flatMap(([name, key]) => {
    const after = attributeOf(span, key)
    if (typeof after !== 'number') return []
    return { name, atMicros: span.startMicros + after, attributes: [] }
  })
  return [...accepted, ...others]
}

/** The packed array has five numbers per acceptor: its replica id and four timings. */
const NUMBERS_PER_ACCEPTOR = 5

/**
 * Unpacks the events, or returns none if the array is malformed. The array starts with the times of
 * `queued`, `proposed`, `decided` and `applied`, each in µs after the span's start plus 1; 0 means
 * that the event is absent. The acceptors' numbers follow.
 */
function packedEvents(span: OtlpSpan, packed: AttributeValue): readonly OtlpEvent[] {
  if (!Array.isArray(packed) || !packed.every(isMicros)) return []
  const quorum = attributeOf(span, ATTR.quorum)
  const events: OtlpEvent[] = []
  const add = (name: string, after: number, attributes: AttributeList = []): void => {
    if (after >= 0) events.push({ name, atMicros: span.startMicros + after, attributes })
  }
  const [queued = 0, proposed = 0, decided = 0, applied = 0, ...responses] = packed
  add(EVENT.queued, queued - 1)
  add(EVENT.proposed, proposed - 1)
  for (let at = 0; at + NUMBERS_PER_ACCEPTOR <= responses.length; at += NUMBERS_PER_ACCEPTOR) {
    const [replica = 0, after = 0, ...timings] = responses.slice(at, at + NUMBERS_PER_ACCEPTOR)
    const madeQuorum = at / NUMBERS_PER_ACCEPTOR + 1 === quorum
    add(EVENT.accepted, after, acceptedAttributes(replica, timings, madeQuorum))
  }
  add(EVENT.decided, decided - 1)
  add(EVENT.applied, applied - 1)
  return events
}

function isMicros(value: unknown): value is number {
  return Number.isInteger(value) && Number(value) >= 0 && Number(value) <= DURATION_MICROS_MAX
}

function acceptedAttributes(
  replica: number,
  [durable = 0, answered = 0, asked = 0]: readonly number[],
  madeQuorum: boolean,
): AttributeList {
  return [
    ...[ATTR.acceptor, replica, ...(asked > 0 ? [ATTR.asked, asked] : [])],
    ...[ATTR.durable, durable, ATTR.answered, answered, ATTR.isQuorum, madeQuorum],
  ]
}

/**
 * Parses one acceptor's summary, `replica:arrived/durable/answered[/asked]`, with times in µs.
 * `arrived` is when the leader got the response, counted from the span's start. `durable` and
 * `answered` are how long the acceptor took to sync and to respond. `asked` is the delay of an
 * accept that the leader sent late.
 */
function acceptedEvent(
  text: string,
  startMicros: number,
  madeQuorum: boolean,
): readonly OtlpEvent[] {
  const found = /^(\d{1,3}):(-?\d{1,15})\/(\d{1,15})\/(\d{1,15})(?:\/(\d{1,15}))?$/.exec(text)
  if (found === null) return []
  const [replica = 0, after = 0, durable = 0, answered = 0, asked = 0] = found
    .slice(1)
    .map(number => Number(number ?? 0))
  const attributes = acceptedAttributes(replica, [durable, answered, asked], madeQuorum)
  return [{ name: EVENT.accepted, atMicros: startMicros + after, attributes }]
}

function attributeOf({ attributes }: OtlpSpan, key: string): AttributeValue | undefined {
  for (let at = 0; at < attributes.length; at += 2) {
    if (attributes[at] === key) return attributes[at + 1]
  }
  return undefined
}
