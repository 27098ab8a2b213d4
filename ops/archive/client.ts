// The archive client of shardctl and the dashboard. Calls never reject: an unreachable archive, a
// rejection or a malformed response is a result with a reason, because traces are only diagnostic.

import type { z } from 'zod'
import { Connections } from '../../server/client/connections.ts'
import { readProblem } from '../../server/client/problem.ts'
import { TlsError } from '../../server/client/tls-error.ts'
import * as shape from '../../server/telemetry/otlp/archive-responses.ts'
import { type AuditReport, auditReport, type Violation, violation } from '../audit/report.ts'
import type { CircuitBreaker } from './circuit-breaker.ts'

/** The default timeout of a call, which is longer than the archive spends on any search. */
const TIMEOUT_MS = 2_000
/** The size of the connection pool. A dashboard page may run several queries at once. */
const CONNECTIONS_MAX = 4

export type Found<T> =
  | { readonly type: 'found'; readonly value: T }
  /** The archive responded, but never had the item or no longer retains it. */
  | { readonly type: 'absent'; readonly reason: string }
  | {
      readonly type: 'failed'
      /** `odd`: the response was malformed. */
      readonly code: 'unreachable' | 'timeout' | 'refused' | 'odd'
      readonly reason: string
    }

/** A time range. Each end is in ms since 1970, ISO 8601, or a duration ago such as `30m`. */
type Interval = {
  readonly from?: string | number | undefined
  readonly to?: string | number | undefined
}
type Page = { readonly limit?: number | undefined; readonly before?: string | undefined }
type Order = { readonly order?: 'newest' | 'slowest' | undefined }

export type InstancesQuery = Interval &
  Page &
  Order & {
    readonly gid?: number | undefined
    readonly minMicros?: number | undefined
    readonly origin?: string | undefined
  }
export type HandoffsQuery = Interval &
  Page & {
    readonly shard?: number | undefined
    readonly config?: number | undefined
    readonly gid?: number | undefined
  }
export type TimelineQuery = Interval & Page & { readonly gid?: number | undefined }
export type SpansQuery = Interval &
  Page &
  Order & {
    readonly name?: string | undefined
    readonly gid?: number | undefined
    readonly shard?: number | undefined
    readonly config?: number | undefined
    readonly outcome?: string | undefined
    readonly minMicros?: number | undefined
  }
export type SlowRequestsQuery = Interval &
  Page &
  Order & {
    readonly only?: 'slow' | 'failed' | undefined
    readonly minMicros?: number | undefined
    readonly keyHash?: string | undefined
    readonly shard?: number | undefined
  }
export type ScanQuery = Interval &
  Page & {
    readonly class?: shape.RetentionClass | undefined
    readonly name?: string | undefined
    readonly gid?: number | undefined
    readonly reverse?: boolean | undefined
  }

export type ArchiveClientOptions = {
  /** Base URL of the archive. */
  readonly url: string
  readonly token: string
  readonly timeoutMs?: number
  /**
   * A breaker shared by all clients of one archive. Without one, every query to a hung archive
   * waits for the full timeout.
   */
  readonly breaker?: CircuitBreaker
}

export class ArchiveClient {
  readonly url: string
  private readonly headers: Readonly<Record<string, string>>
  private readonly timeoutMs: number
  private readonly breaker: CircuitBreaker | null
  private readonly connections = new Connections({ perNode: CONNECTIONS_MAX })

  constructor(options: ArchiveClientOptions) {
    this.url = options.url
    this.headers = { authorization: `Bearer ${options.token}` }
    this.timeoutMs = options.timeoutMs ?? TIMEOUT_MS
    this.breaker = options.breaker ?? null
  }

  /** Fetches all spans of a trace. `traceId` has 32 hex digits. */
  trace(traceId: string): Promise<Found<shape.TraceAnswer>> {
    return this.get(`/v1/traces/${encodeURIComponent(traceId)}`, {}, shape.traceAnswer)
  }

  instance(gid: number, slot: number): Promise<Found<shape.InstanceAnswer>> {
    return this.get(`/v1/instances/${gid}/${slot}`, {}, shape.instanceAnswer)
  }

  instances(query: InstancesQuery = {}): Promise<Found<shape.InstancesAnswer>> {
    return this.get('/v1/instances', query, shape.instancesAnswer)
  }

  handoffs(query: HandoffsQuery = {}): Promise<Found<shape.HandoffsAnswer>> {
    return this.get('/v1/handoffs', query, shape.handoffsAnswer)
  }

  handoff(config: number, shard: number): Promise<Found<shape.HandoffAnswer>> {
    return this.get(`/v1/handoffs/${config}/${shard}`, {}, shape.handoffAnswer)
  }

  timeline(query: TimelineQuery = {}): Promise<Found<shape.TimelineAnswer>> {
    return this.get('/v1/timeline', query, shape.timelineAnswer)
  }

  spans(query: SpansQuery = {}): Promise<Found<shape.SpansAnswer>> {
    return this.get('/v1/spans', query, shape.spansAnswer)
  }

  /** Lists slow and failed requests. The result is `absent` if the archive is too old for this. */
  slowRequests(query: SlowRequestsQuery = {}): Promise<Found<shape.SlowRequestsAnswer>> {
    return this.get('/v1/slow-requests', query, shape.slowRequestsAnswer)
  }

  /**
   * Reads whole spans in storage order. The result is `absent` if the archive is too old for this.
   */
  scan(query: ScanQuery = {}): Promise<Found<shape.ScanAnswer>> {
    return this.get('/v1/archive/spans', query, shape.scanAnswer)
  }

  request(traceId: string): Promise<Found<shape.RequestAnswer>> {
    return this.get(`/v1/requests/${encodeURIComponent(traceId)}`, {}, shape.requestAnswer)
  }

  status(): Promise<Found<shape.ArchiveStatus>> {
    return this.get('/v1/archive/status', {}, shape.archiveStatus)
  }

  async audit(): Promise<Found<AuditReport>> {
    const found = await this.get('/v1/audit', {}, auditReport)
    const reason = 'the archive runs an earlier release, which has no audit'
    return found.type === 'absent' ? { type: 'failed', code: 'odd', reason } : found
  }

  acknowledge(id: number): Promise<Found<Violation>> {
    return this.send('/v1/audit/acknowledge', { id }, violation, 'POST')
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  private get<T extends z.ZodType>(
    path: string,
    query: Readonly<Record<string, string | number | boolean | undefined>>,
    schema: T,
  ): Promise<Found<z.output<T>>> {
    const send = () => this.send(path, query, schema)
    return this.breaker === null ? send() : this.breaker.call(send)
  }

  private async send<T extends z.ZodType>(
    path: string,
    query: Readonly<Record<string, string | number | boolean | undefined>>,
    schema: T,
    method: 'GET' | 'POST' = 'GET',
  ): Promise<Found<z.output<T>>> {
    const request = { method, path: path + queryText(query), headers: this.headers } as const
    const response = await this.connections.exchange(this.url, request, {
      timeoutMs: this.timeoutMs,
    })
    if (response.type === 'failed') {
      if (response.cause instanceof TlsError) {
        return {
          type: 'failed',
          code: 'refused',
          reason: `the archive is unreachable: ${response.cause.message}`,
        }
      }
      const isTimeout = response.reason === 'timeout'
      const reason = isTimeout
        ? 'the archive did not respond in time'
        : 'the archive is unreachable'
      return { type: 'failed', code: isTimeout ? 'timeout' : 'unreachable', reason }
    }
    if (response.status === 200) return decode(response.body, schema)
    const { detail } = readProblem(response.status, response.body)
    if (response.status === 404) return { type: 'absent', reason: detail }
    return { type: 'failed', code: 'refused', reason: detail }
  }
}

function queryText(query: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const parts = Object.entries(query)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`)
  return parts.length === 0 ? '' : `?${parts.join('&')}`
}

function decode<T extends z.ZodType>(body: Buffer, schema: T): Found<z.output<T>> {
  let value: unknown
  try {
    value = JSON.parse(body.toString('utf8'))
  } catch {
    return { type: 'failed', code: 'odd', reason: "the archive's response is not JSON" }
  }
  const result = schema.safeParse(value)
  if (result.success) return { type: 'found', value: result.data }
  const place = result.error.issues[0]?.path.join('.') ?? ''
  const reason = `the archive's response has an unexpected shape at ${place}`
  return { type: 'failed', code: 'odd', reason }
}
