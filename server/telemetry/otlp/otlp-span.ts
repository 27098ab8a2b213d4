// A received span, independent of its encoding and truncated to the archive's limits. The input is
// untrusted, so every count, length, time and id is bounded here.

import type { AttributeValue } from './archive-responses.ts'

/**
 * The default limit of a request body, before and after decompression. An exporter's batch of 2,048
 * spans is about 1 MB, and collectors send tens of MB. Decoding the largest body briefly takes up
 * to 1 GB.
 */
export const BODY_BYTES_MAX = 64 * 1024 * 1024
/** The most spans in one request: about as many as fit into the largest JSON body. */
export const SPANS_MAX = 250_000
/**
 * The most span events in one request; further ones are dropped. The limit protects memory, since
 * two bytes of a body can become an object.
 */
export const EVENTS_OF_REQUEST_MAX = 200_000
/**
 * Limits per span; the excess is dropped. The link limit is high because the span of a Paxos
 * instance may link to many requests.
 */
export const ATTRIBUTES_MAX = 64
export const EVENTS_MAX = 512
export const LINKS_MAX = 1024
/** The most attributes in all events of one span together: four per event on average. */
export const EVENT_ATTRIBUTES_MAX = 2_048
/** The most elements of an array value. */
export const ELEMENTS_MAX = 64
/** The deepest nesting of a value that is kept as text. */
export const VALUE_DEPTH_MAX = 4
/** The longest name and the longest text, in UTF-16 units. Longer ones are cut. */
export const NAME_LENGTH_MAX = 128
export const TEXT_LENGTH_MAX = 2_048
/** How far a sender's clock may be ahead of the archive's, in ms. */
export const AHEAD_MS_MAX = 600_000
/** The longest plausible span. A longer one has a wrong start or end time, and is rejected. */
export const DURATION_MICROS_MAX = 30 * 24 * 3_600 * 1e6

/** Attributes as alternating keys and values, which costs half as much as an object per event. */
export type AttributeList = readonly AttributeValue[]

export type OtlpSpan = {
  /** The trace id: 32 lower-case hex digits, not all zero. */
  readonly traceId: string
  /** The span id: 16 lower-case hex digits, not all zero. */
  readonly spanId: string
  /** The parent's span id, or '' for a root span. */
  readonly parentSpanId: string
  readonly name: string
  /** OTLP's SpanKind, 0–5. */
  readonly kind: number
  readonly startMicros: number
  readonly durationMicros: number
  /** OTLP's status code: 0 unset, 1 ok, 2 error. */
  readonly status: number
  readonly statusMessage: string
  readonly attributes: AttributeList
  readonly events: readonly OtlpEvent[]
  readonly links: readonly OtlpLink[]
  readonly author: Author
}

export type OtlpEvent = {
  readonly name: string
  readonly atMicros: number
  readonly attributes: AttributeList
}

export type OtlpLink = { readonly traceId: string; readonly spanId: string }

/** The resource attributes that are kept. They identify the process that wrote the span. */
export type Author = {
  readonly node: string
  readonly service: string
  readonly namespace: string
  readonly gid: number | null
  readonly replica: number | null
}

/** A decoded request: the spans that can be stored, and how many were rejected. */
export type Received = {
  readonly spans: OtlpSpan[]
  rejected: number
  /** Why the first rejected span was rejected; '' if none was. */
  reason: string
  /** The request's remaining budget of events. */
  eventsLeft: number
}

/** The body cannot be decoded, and none of its spans is stored. */
export class BadBody extends Error {
  override readonly name = 'BadBody'
  readonly isTooLarge: boolean

  constructor(message: string, isTooLarge = false) {
    super(message)
    this.isTooLarge = isTooLarge
  }
}

export function newReceived(): Received {
  return { spans: [], rejected: 0, reason: '', eventsLeft: EVENTS_OF_REQUEST_MAX }
}

/** Adds the span, or counts it as rejected. Its age is checked later, when it is stored. */
export function admit(received: Received, span: OtlpSpan): void {
  const reason = reasonAgainst(span)
  if (reason === null) {
    const isOdd = span.events.some(event => isFar(event, span))
    received.spans.push(isOdd ? { ...span, events: nearEvents(span) } : span)
    return
  }
  received.rejected += 1
  received.reason ||= reason
}

function isFar({ atMicros }: OtlpEvent, { startMicros }: OtlpSpan): boolean {
  return !(Math.abs(atMicros - startMicros) <= DURATION_MICROS_MAX)
}

/** Moves events with an implausible time to the start of their span. */
function nearEvents(span: OtlpSpan): readonly OtlpEvent[] {
  const { events, startMicros } = span
  return events.map(event => (isFar(event, span) ? { ...event, atMicros: startMicros } : event))
}

const NO_TRACE = '0'.repeat(32)
const NO_SPAN = '0'.repeat(16)

function reasonAgainst(span: OtlpSpan): string | null {
  if (span.traceId.length !== 32 || span.traceId === NO_TRACE) return 'a trace id is not valid'
  if (span.spanId.length !== 16 || span.spanId === NO_SPAN) return 'a span id is not valid'
  if (!Number.isSafeInteger(span.startMicros)) return 'a start time is not valid'
  if (!Number.isSafeInteger(span.durationMicros)) return 'an end time is not valid'
  if (span.durationMicros > DURATION_MICROS_MAX) return 'a span is longer than 30 days'
  return null
}

const HEX = /^[0-9a-fA-F]+$/

/** The value in lower case if it is exactly `length` hex digits, otherwise ''. */
export function hexId(value: unknown, length: number): string {
  if (typeof value !== 'string' || value.length !== length || !HEX.test(value)) return ''
  return value.toLowerCase()
}

export function cut(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text
  // Do not split a surrogate pair.
  const isPair = (text.charCodeAt(lengthMax - 1) & 0xfc00) === 0xd800
  return text.slice(0, isPair ? lengthMax - 1 : lengthMax)
}

/** Turns NaN and infinities into text, since JSON cannot represent them. */
export function finite(value: number): number | string {
  return Number.isFinite(value) ? value : String(value)
}

/** A nested value as truncated JSON text. */
export function asText(value: unknown): string {
  return cut(JSON.stringify(value), TEXT_LENGTH_MAX)
}

/** Adds the link unless its ids are invalid. */
export function pushLink(links: OtlpLink[], link: OtlpLink): void {
  if (link.traceId.length === 32 && link.spanId.length === 16) links.push(link)
}

/** A span's duration, or 0 if the clock was set back during it. */
export function durationOf(startMicros: number, endMicros: number): number {
  return endMicros > startMicros ? endMicros - startMicros : 0
}

/** Extracts the author from a resource's attributes. */
export function authorOf(find: (key: string) => AttributeValue | undefined): Author {
  const text = (key: string): string => {
    const value = find(key)
    return typeof value === 'string' ? cut(value, NAME_LENGTH_MAX) : ''
  }
  const whole = (key: string): number | null => {
    const value = find(key)
    return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 ? value : null
  }
  return {
    node: text('service.instance.id'),
    service: text('service.name'),
    namespace: text('service.namespace'),
    gid: whole('shardglass.group'),
    replica: whole('shardglass.replica'),
  }
}
