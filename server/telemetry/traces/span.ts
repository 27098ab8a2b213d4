// A finished span in plain fields, before the OpenTelemetry SDK makes one of its own of it. Times are
// whole µs since 1970.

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
  /** In order of time. */
  readonly events: readonly SpanEvent[]
  readonly links: readonly { readonly traceId: string; readonly spanId: string }[]
}

/**
 * What a span is told to, bit by bit: who wants bytes has no use for objects. Attributes are the span's
 * until the first event, and then those of the event before them; events come in order of time.
 */
export interface SpanForm {
  attribute(name: string, value: AttributeValue): void
  /** `at`: µs since 1970. */
  event(name: string, at: number): void
}

/** One that takes lists of whole numbers from 0 on, too. */
export interface PackedForm extends SpanForm {
  numbers(name: string, values: readonly number[]): void
}

/** Into plain fields. */
export class PlainForm implements SpanForm {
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

/** Something that a span is made of when it is needed, and not before. */
export interface SpanSource {
  readonly name: SpanName
  /** Nobody misses the details: nothing in it was slow, refused or sent again. */
  readonly isOrdinary: boolean
  /** `isThin`: without events, their gist in attributes instead. */
  span(isThin: boolean): Span
}

/** A span that is made already. */
export function made(span: Span): SpanSource {
  return { name: span.name, isOrdinary: false, span: () => span }
}

/** Takes what is finished. */
export type Spans = (source: SpanSource) => void

/**
 * 48 bits of the time in µs, and 80 that are drawn: neighbours in time are neighbours in the archive's
 * index, which would have to write a page of its own for nearly each of them otherwise.
 */
export function randomTraceId(): string {
  const micros = Math.floor((performance.timeOrigin + performance.now()) * 1000)
  return (micros % 2 ** 48).toString(16).padStart(12, '0') + randomHex(10)
}

export function randomSpanId(): string {
  return randomHex(8)
}

/** Drawn from the system many at a time: each draw costs as much as the rest of a small span. */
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
