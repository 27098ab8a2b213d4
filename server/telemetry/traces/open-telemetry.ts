// A node's only use of the OpenTelemetry SDK. It converts spans to the SDK's, with their
// existing ids and times, and lets its serializers build the request. It is loaded only if a
// collector is configured, since the SDK costs startup time and memory. The archive gets the same
// spans from span-encoder.ts.

import { X509Certificate } from 'node:crypto'
import type { Agent } from 'node:http'
import { Agent as HttpsAgent } from 'node:https'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import {
  type Context,
  DiagLogLevel,
  diag,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type Tracer,
  trace,
} from '@opentelemetry/api'
import { convertLegacyHttpOptions } from '@opentelemetry/otlp-exporter-base/node-http'
import { JsonTraceSerializer, ProtobufTraceSerializer } from '@opentelemetry/otlp-transformer'
import { detectResources, envDetector, resourceFromAttributes } from '@opentelemetry/resources'
import { AlwaysOnSampler, type ReadableSpan, TracerProvider } from '@opentelemetry/sdk-trace'
import { stampOf } from '../../credentials/reloaded-file.ts'
import { every } from '../../process/aligned-timer.ts'
import { describe, type Lifecycle } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { postSpans } from '../otlp/otlp-post.ts'
import { allowedHeaders, checkHeaders, type Encoding } from './otel-environment.ts'
import { type Author, resourceAttributes, SCOPE } from './resource.ts'
import type { Span } from './span.ts'
import type { Sender } from './span-export.ts'
import type { Queued } from './span-queue.ts'

const SERIALIZERS = { json: JsonTraceSerializer, protobuf: ProtobufTraceSerializer } as const
const TYPES = { json: 'application/json', protobuf: 'application/x-protobuf' } as const

export type CollectorOptions = {
  readonly resource: Author
  readonly encoding: Encoding
  readonly log: Log
  readonly onReload: Lifecycle['onReload']
  readonly signal?: AbortSignal | undefined
}

/** A sender to the collector that OTEL_EXPORTER_OTLP_* names. */
export async function collectorSender(options: CollectorOptions): Promise<Sender> {
  const { resource, encoding, log, onReload } = options
  const warn = (text: string): void => log('warn', text)
  checkHeaders(process.env, warn)
  const found = optionsNow(warn, { 'Content-Type': TYPES[encoding] })
  const { url, timeoutMillis: timeoutMs, compression } = found
  const { protocol } = new URL(url)
  let agent = await found.agentFactory(protocol)
  if (protocol === 'https:') {
    let stamps = certificateStamps()
    const reload = async (): Promise<void> => {
      stamps = certificateStamps()
      agent = (await reloadAgent(protocol, log)) ?? agent
    }
    onReload(reload)
    const stopPolls = every(CERTIFICATE_POLL_MS, () => certificateStamps() !== stamps && reload())
    options.signal?.addEventListener('abort', stopPolls)
  }
  const coding = compression === 'gzip' ? { 'Content-Encoding': 'gzip' } : {}
  const agentName = { 'User-Agent': `Shardglass-OTLP-Exporter-JavaScript/${resource.version}` }
  const headers = { ...agentName, ...allowedHeaders(await found.headers(), warn), ...coding }
  const maker = spanMaker(resource)
  return batch => {
    const plain = SERIALIZERS[encoding].serializeRequest(maker.makeAll(batch)) ?? new Uint8Array()
    const body = compression === 'gzip' ? compress(plain) : Promise.resolve(plain)
    return async () => postSpans({ url, agent, headers, body: await body, timeoutMs })
  }
}

const CERTIFICATE_POLL_MS = 5_000
const CERTIFICATE_VARIABLE = /^OTEL_EXPORTER_OTLP_.*(CERTIFICATE|CLIENT_KEY)$/

function certificateStamps(): string {
  const variables = Object.entries(process.env).filter(([name]) => CERTIFICATE_VARIABLE.test(name))
  return variables.map(([, path = '']) => stampOf(path)).join()
}

/** Reads the exporter's options from the environment, and the certificate files that it names. */
function optionsNow(warn: (text: string) => void, headers: Readonly<Record<string, string>> = {}) {
  // Report the SDK's own warnings about these options.
  const logger = { error: warn, warn, info() {}, debug() {}, verbose() {} }
  diag.setLogger(logger, { logLevel: DiagLogLevel.WARN, suppressOverrideMessage: true })
  return convertLegacyHttpOptions({}, 'TRACES', 'v1/traces', headers)
}

/** A new agent with the current certificate files, or null if they are unusable. */
async function reloadAgent(protocol: string, log: Log): Promise<Agent | null> {
  const problems: string[] = []
  const agent = await optionsNow(text => problems.push(text)).agentFactory(protocol)
  try {
    if (agent instanceof HttpsAgent) validateCertificates(agent.options)
  } catch (error) {
    problems.push(describe(error))
  }
  if (problems.length === 0) {
    log('info', "reloaded the collector's certificates", { event: 'certificatesRead' })
    return agent
  }
  log('error', "failed to reload the collector's certificates: keeping the previous ones", {
    event: 'certificatesUnreadable',
    error: problems.join('; '),
  })
  return null
}

/**
 * Throws on an invalid certificate or key. `createSecureContext` does not validate the CAs itself.
 */
function validateCertificates(options: SecureContextOptions): void {
  createSecureContext(options)
  for (const trusted of [options.ca ?? []].flat()) new X509Certificate(trusted)
}

const compress = promisify(gzip)

function spanMaker(resource: Author): SpanMaker {
  const maker = new SpanMaker()
  const provider = new TracerProvider({
    resource: resourceFromAttributes(resourceAttributes(resource)).merge(
      detectResources({ detectors: [envDetector] }),
    ),
    idGenerator: maker,
    // The spans given to the SDK are already sampled, so it must keep them all.
    sampler: new AlwaysOnSampler(),
    spanLimits: { eventCountLimit: 512, linkCountLimit: 1_024 },
    spanProcessors: [maker],
  })
  maker.tracer = provider.getTracer(SCOPE, resource.version)
  return maker
}

const KINDS = {
  internal: SpanKind.INTERNAL,
  server: SpanKind.SERVER,
  client: SpanKind.CLIENT,
} as const

const STATUS = {
  unset: SpanStatusCode.UNSET,
  ok: SpanStatusCode.OK,
  error: SpanStatusCode.ERROR,
} as const

/**
 * Makes SDK spans with given ids, by acting as both the SDK's id generator and its span processor.
 */
class SpanMaker {
  tracer: Tracer | null = null
  private next: Span | null = null
  private made: ReadableSpan[] = []

  makeAll(batch: readonly Queued[]): ReadableSpan[] {
    for (const { source, isThin } of batch) this.make(source.span(isThin))
    const { made } = this
    this.made = []
    return made
  }

  generateTraceId(): string {
    return this.next?.traceId ?? ''
  }

  generateSpanId(): string {
    return this.next?.spanId ?? ''
  }

  onStart(): void {}

  onEnd(span: ReadableSpan): void {
    this.made.push(span)
  }

  forceFlush(): Promise<void> {
    return Promise.resolve()
  }

  shutdown(): Promise<void> {
    return Promise.resolve()
  }

  private make(span: Span): void {
    this.next = span
    const links = span.links.map(ids => ({ context: { ...ids, traceFlags: TraceFlags.SAMPLED } }))
    const started = this.tracer?.startSpan(
      span.name,
      {
        kind: KINDS[span.kind],
        startTime: hrTime(span.start),
        attributes: span.attributes,
        links,
      },
      parentOf(span),
    )
    if (started === undefined) return
    for (const { name, attributes, at } of span.events)
      started.addEvent(name, attributes, hrTime(at))
    if (span.status !== 'unset') started.setStatus({ code: STATUS[span.status] })
    started.end(hrTime(span.end))
  }
}

function parentOf({ traceId, parentSpanId }: Span): Context {
  if (parentSpanId === null) return ROOT_CONTEXT
  const parent = { traceId, spanId: parentSpanId, traceFlags: TraceFlags.SAMPLED, isRemote: true }
  return trace.setSpanContext(ROOT_CONTEXT, parent)
}

function hrTime(micros: number): [number, number] {
  const seconds = Math.floor(micros / 1_000_000)
  return [seconds, (micros - seconds * 1_000_000) * 1_000]
}
