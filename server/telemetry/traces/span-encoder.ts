// Encodes batches of spans as OTLP's ExportTraceServiceRequest in protobuf, directly from a node's
// records. The field numbers are those of opentelemetry-proto.

import { SPAN_FIELDS } from '../otlp/otlp-fields.ts'
import { ProtobufWriter } from '../otlp/otlp-writer.ts'
import type { TraceIds } from '../otlp/span-model.ts'
import { InstanceRecord } from './instance-record.ts'
import type { Attributes, AttributeValue, PackedSpanWriter, Span } from './span.ts'
import type { Queued } from './span-queue.ts'

const REQUEST = { resourceSpans: 1 } as const
const RESOURCE_SPANS = { resource: 1, scopeSpans: 2 } as const
const RESOURCE = { attributes: 1 } as const
const SCOPE_SPANS = { scope: 1, spans: 2 } as const
const SCOPE = { name: 1, version: 2 } as const
const EVENT = { time: 1, name: 2, attributes: 3 } as const
const LINK = { traceId: 1, spanId: 2, flags: 6 } as const
const STATUS = { code: 3 } as const

const KINDS = { internal: 1, server: 2, client: 3 } as const
const CODES = { unset: 0, ok: 1, error: 2 } as const
/**
 * OTLP's span flags: 0x1 is "sampled", 0x100 "the next flag is valid", and 0x200 "the parent is
 * remote". Every parent here is marked as remote.
 */
const FLAGS = 0x101
const FLAGS_REMOTE_PARENT = 0x301

const BYTES_FIRST = 64 * 1024

export type Described = {
  readonly resource: Attributes
  readonly scope: string
  readonly version: string
}

export class SpanEncoder implements PackedSpanWriter {
  private readonly described: Described
  private readonly writer = new ProtobufWriter(BYTES_FIRST)
  /** The offset of the open event, which gets the next attributes; 0 while they go to the span. */
  private eventStart = 0

  constructor(described: Described) {
    this.described = described
  }

  encode(batch: readonly Queued[]): Buffer {
    const { writer, described } = this
    const all = writer.open(REQUEST.resourceSpans)
    const resource = writer.open(RESOURCE_SPANS.resource)
    for (const [name, value] of Object.entries(described.resource)) {
      writer.attribute(RESOURCE.attributes, name, value)
    }
    writer.close(resource)
    const spans = writer.open(RESOURCE_SPANS.scopeSpans)
    const scope = writer.open(SCOPE_SPANS.scope)
    writer.text(SCOPE.name, described.scope)
    writer.text(SCOPE.version, described.version)
    writer.close(scope)
    for (const { source, isThin } of batch) {
      const start = writer.open(SCOPE_SPANS.spans)
      if (source instanceof InstanceRecord) this.instance(source, isThin)
      else this.span(source.span(isThin))
      writer.close(start)
    }
    writer.close(spans)
    writer.close(all)
    return writer.take()
  }

  attribute(name: string, value: AttributeValue): void {
    const field = this.eventStart === 0 ? SPAN_FIELDS.attributes : EVENT.attributes
    this.writer.attribute(field, name, value)
  }

  numbers(name: string, values: readonly number[]): void {
    this.writer.numbers(SPAN_FIELDS.attributes, name, values)
  }

  event(name: string, at: number): void {
    this.endEvent()
    this.eventStart = this.writer.open(SPAN_FIELDS.events)
    this.writer.nanos(EVENT.time, at)
    this.writer.text(EVENT.name, name)
  }

  private endEvent(): void {
    if (this.eventStart !== 0) this.writer.close(this.eventStart)
    this.eventStart = 0
  }

  private instance(record: InstanceRecord, isThin: boolean): void {
    const { name, ids, start, status } = record
    this.ids(ids, null)
    this.head(name, 'internal', status)
    const isPacked = !isThin && record.isPackable
    const end = isPacked ? record.writePacked(this) : record.write(this, isThin)
    this.endEvent()
    this.times(start, end)
  }

  private span(span: Span): void {
    const { writer } = this
    this.ids(span, span.parentSpanId)
    if (span.traceState !== undefined) writer.text(SPAN_FIELDS.traceState, span.traceState)
    this.head(span.name, span.kind, span.status)
    for (const [name, value] of Object.entries(span.attributes)) this.attribute(name, value)
    for (const { name, at, attributes } of span.events) {
      this.event(name, at)
      for (const [key, value] of Object.entries(attributes)) this.attribute(key, value)
    }
    this.endEvent()
    for (const { traceId, spanId } of span.links) {
      const link = writer.open(SPAN_FIELDS.links)
      writer.hex(LINK.traceId, traceId)
      writer.hex(LINK.spanId, spanId)
      writer.fixed32(LINK.flags, FLAGS)
      writer.close(link)
    }
    this.times(span.start, span.end)
  }

  private ids({ traceId, spanId }: TraceIds, parentSpanId: string | null): void {
    const { writer } = this
    writer.hex(SPAN_FIELDS.traceId, traceId)
    writer.hex(SPAN_FIELDS.spanId, spanId)
    if (parentSpanId !== null) writer.hex(SPAN_FIELDS.parentSpanId, parentSpanId)
    writer.fixed32(SPAN_FIELDS.flags, parentSpanId === null ? FLAGS : FLAGS_REMOTE_PARENT)
  }

  private head(name: string, kind: Span['kind'], status: Span['status']): void {
    const { writer } = this
    writer.text(SPAN_FIELDS.name, name)
    writer.unsigned(SPAN_FIELDS.kind, KINDS[kind])
    const start = writer.open(SPAN_FIELDS.status)
    writer.unsigned(STATUS.code, CODES[status])
    writer.close(start)
  }

  private times(start: number, end: number): void {
    this.writer.nanos(SPAN_FIELDS.start, start)
    this.writer.nanos(SPAN_FIELDS.end, end)
  }
}
