// Field numbers of OTLP's protobuf messages (opentelemetry-proto: trace.proto, common.proto),
// shared by the exporter and the archive.

export const SPAN_FIELDS = {
  traceId: 1,
  spanId: 2,
  traceState: 3,
  parentSpanId: 4,
  name: 5,
  kind: 6,
  start: 7,
  end: 8,
  attributes: 9,
  events: 11,
  links: 13,
  status: 15,
  flags: 16,
} as const
