// Starts OpenTelemetry's NodeSDK for the dashboard's actions. Every default that would open a
// connection is off: finished spans go to the caller, who queues them as a node does.

import { type HrTime, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { NodeSDK } from '@opentelemetry/sdk-node'
import { AlwaysOnSampler, type ReadableSpan } from '@opentelemetry/sdk-trace'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { SCOPE } from '../../server/telemetry/traces/resource.ts'
import {
  type Attributes,
  randomSpanId,
  randomTraceId,
  type Span,
} from '../../server/telemetry/traces/span.ts'

/** The span of an action that has begun. */
export type ActionSpan = {
  /** The W3C traceparent for the requests that the action sends. */
  readonly traceParent: string
  /** Records the response to the click. */
  responded(status: number): void
  /** `config`: the number of the configuration that the action has led to. */
  end(config: number | null): void
}

export type Sdk = {
  /** `startMs` counts from 1970. */
  begin(attributes: Attributes, startMs: number): ActionSpan
  stop(): Promise<void>
}

/** Starts the SDK, which is global to the process. */
export function startSdk(onSpan: (span: Span) => void): Sdk {
  const done = (): Promise<void> => Promise.resolve()
  const onEnd = (span: ReadableSpan): void => onSpan(plainOf(span))
  const sdk = new NodeSDK({
    autoDetectResources: false,
    // Without these lists, the SDK exports metrics and logs to localhost.
    metricReaders: [],
    logRecordProcessors: [],
    textMapPropagator: null,
    sampler: new AlwaysOnSampler(),
    idGenerator: { generateTraceId: randomTraceId, generateSpanId: randomSpanId },
    spanProcessors: [{ onStart: () => undefined, onEnd, forceFlush: done, shutdown: done }],
  })
  sdk.start()
  return { begin, stop: () => sdk.shutdown().finally(() => trace.disable()) }
}

/** The span is never made active: an action starts a poll, whose timer would inherit the context. */
function begin(attributes: Attributes, startTime: number): ActionSpan {
  const options = { kind: SpanKind.SERVER, attributes, startTime }
  const span = trace.getTracer(SCOPE).startSpan(SPAN.action, options)
  const { traceId, spanId } = span.spanContext()
  return {
    traceParent: `00-${traceId}-${spanId}-01`,
    responded(status) {
      const outcome = status < 400 ? 'ok' : status < 500 ? 'rejected' : 'failed'
      span.setAttributes({ 'http.response.status_code': status, [ATTR.outcome]: outcome })
      span.addEvent('responded')
      if (status >= 500) span.setStatus({ code: SpanStatusCode.ERROR })
    },
    end(config) {
      if (config !== null) span.setAttribute(ATTR.config, config)
      span.end()
    },
  }
}

function plainOf(span: ReadableSpan): Span {
  const { traceId, spanId } = span.spanContext()
  const scalars = Object.entries(span.attributes).flatMap(([name, value]) =>
    typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
      ? [[name, value] as const]
      : [],
  )
  return {
    name: SPAN.action,
    kind: 'server',
    traceId,
    spanId,
    parentSpanId: null,
    start: microsOf(span.startTime),
    end: microsOf(span.endTime),
    status: span.status.code === SpanStatusCode.ERROR ? 'error' : 'unset',
    attributes: Object.fromEntries(scalars),
    events: span.events.map(({ name, time }) => ({ name, at: microsOf(time), attributes: {} })),
    links: [],
  }
}

function microsOf([seconds, nanos]: HrTime): number {
  return seconds * 1_000_000 + Math.round(nanos / 1_000)
}
