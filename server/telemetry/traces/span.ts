// A finished span as plain data, independent of the OpenTelemetry SDK. Times are whole µs since
// 1970.

import { randomBytes } from 'node:crypto'
import type { SpanName } from '../otlp/span-model.ts'

export type AttributeValue = string | number | boolean
export type Attributes = Readonly<Record<string, AttributeValue>>

export type SpanEvent = {
  readonly name: string
  readonly at: number
  readonly attributes: Attributes
}

export type Span = {
  readonly name: SpanName
  readonly kind: 'internal' | 'server' | 'client'
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId: string | null
  /** W3C tracestate of the caller's trace, where it has one. */
  readonly traceState?: string
  readonly start: number
  readonly end: number
  readonly status: 'unset' | 'ok' | 'error'
  readonly attributes: Attributes
  /** The span's events, in order of time. */
  readonly events: readonly SpanEvent[]
  readonly links: readonly { readonly traceId: string; readonly spanId: string }[]
}

/**
 * Receives a span piece by piece, so that an encoder needs no intermediate objects. Attributes
 * belong to the span until the first event, and then to the latest event. Events come in order of
 * time.
 */
export interface SpanWriter {
  attribute(name: string, value: AttributeValue): void
  /** Begins an event at `at`, in µs since 1970. */
  event(name: string, at: number): void
}

/** A writer that also takes lists of non-negative integers. */
export interface PackedSpanWriter extends SpanWriter {
  numbers(name: string, values: readonly number[]): void
}

/** Collects a span as plain data. */
export class PlainSpanWriter implements SpanWriter {
  readonly attributes: Record<string, AttributeValue> = {}
  readonly events: SpanEvent[] = []
  private latest = this.attributes

  attribute(name: string, value: AttributeValue): void {
    this.latest[name] = value
  }

  event(name: string, at: number): void {
    this.latest = {}
    this.events.push({ name, at, attributes: this.latest })
  }
}

/** Builds a span lazily, when it is exported. */
export interface SpanSource {
  readonly name: SpanName
  /**
   * True if nothing was slow, rejected or resent, so the span's events may be dropped under load.
   */
  readonly isOrdinary: boolean
  /** Builds the span. With `isThin`, a few summary attributes replace its events. */
  span(isThin: boolean): Span
}

/** Wraps a span that is already built. */
export function made(span: Span): SpanSource {
  return { name: span.name, isOrdinary: false, span: () => span }
}

/** Receives finished spans. */
export type Spans = (source: SpanSource) => void

/**
 * A new trace id: 48 bits of the time in µs, then 80 random bits. Traces of the same time are then
 * adjacent in the archive's index; otherwise nearly every insert would write its own page.
 */
export function randomTraceId(): string {
  const micros = Math.floor((performance.timeOrigin + performance.now()) * 1000)
  return (micros % 2 ** 48).toString(16).padStart(12, '0') + randomHex(10)
}

export function randomSpanId(): string {
  return randomHex(8)
}

/** Random bytes are fetched in bulk, since one call costs as much as the rest of a small span. */
let pool = Buffer.alloc(0)
let used = 0
const POOL_BYTES = 4_096

function randomHex(bytes: number): string {
  if (used + bytes > pool.length) {
    pool = randomBytes(POOL_BYTES)
    used = 0
  }
  used += bytes
  return pool.toString('hex', used - bytes, used)
}
