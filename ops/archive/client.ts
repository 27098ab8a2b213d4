// The archive client of shardctl and the dashboard. Calls never reject: an unreachable archive, a
// rejection or a malformed response is a result with a reason, because traces are only diagnostic.
// With several archives it asks all of them, and merges their responses (merged/).

import type { z } from 'zod'
import { type CallError, callJson } from '../../server/client/connection/call-node.ts'
import { Connections } from '../../server/client/connection/connections.ts'
import * as shape from '../../server/telemetry/otlp/archive-responses.ts'
import { type AuditReport, auditReport, type Violation, violation } from './audit/report.ts'
import { identityOf } from './audit/violations.ts'
import type { CircuitBreaker } from './circuit-breaker.ts'
import {
  mergeAudits,
  mergeInstance,
  mergeSpans,
  mergeStatus,
  spanIdOf,
  spanUnion,
} from './merged/answers.ts'
import { combined, FanOut } from './merged/fan-out.ts'
import {
  CURSOR_JOINT,
  type ListQuery,
  MergedList,
  type Paging,
  type Placing,
  uniqueBy,
} from './merged/lists.ts'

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
    readonly tokenName?: string | undefined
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
  /** Base URLs of the cluster's other archives. */
  readonly others?: readonly string[]
  readonly token: string
  readonly timeoutMs?: number
  /**
   * Base URL → a breaker that all clients share. Without one, every query to the only archive, if
   * it hangs, waits for the full timeout.
   */
  readonly breakers?: ReadonlyMap<string, CircuitBreaker>
}

export class ArchiveClient {
  readonly url: string
  private readonly token: string
  private readonly timeoutMs: number
  private readonly urls: readonly string[]
  private readonly breakers: ArchiveClientOptions['breakers']
  private readonly fanOut: FanOut
  private readonly connections = new Connections({ perNode: CONNECTIONS_MAX })

  constructor(options: ArchiveClientOptions) {
    this.url = options.url
    this.token = options.token
    this.timeoutMs = options.timeoutMs ?? TIMEOUT_MS
    this.urls = [options.url, ...(options.others ?? [])]
    this.fanOut = new FanOut(options.token)
    this.breakers = options.breakers
  }

  /** Fetches all spans of a trace. `traceId` has 32 hex digits. */
  trace(traceId: string): Promise<Found<shape.TraceAnswer>> {
    return this.get(`/v1/traces/${encodeURIComponent(traceId)}`, shape.traceAnswer, mergeSpans)
  }

  instance(gid: number, slot: number): Promise<Found<shape.InstanceAnswer>> {
    return this.get(`/v1/instances/${gid}/${slot}`, shape.instanceAnswer, mergeInstance)
  }

  instances(query: InstancesQuery = {}): Promise<Found<shape.InstancesAnswer>> {
    return this.list('/v1/instances', query, shape.instancesAnswer, 'instances', placeOfSpan)
  }

  handoffs(query: HandoffsQuery = {}): Promise<Found<shape.HandoffsAnswer>> {
    return this.list('/v1/handoffs', query, shape.handoffsAnswer, 'handoffs', placeOfHandoff)
  }

  handoff(config: number, shard: number): Promise<Found<shape.HandoffAnswer>> {
    return this.get(`/v1/handoffs/${config}/${shard}`, shape.handoffAnswer, mergeSpans)
  }

  timeline(query: TimelineQuery = {}): Promise<Found<shape.TimelineAnswer>> {
    return this.list('/v1/timeline', query, shape.timelineAnswer, 'entries', placeOfSpan)
  }

  spans(query: SpansQuery = {}): Promise<Found<shape.SpansAnswer>> {
    return this.list('/v1/spans', query, shape.spansAnswer, 'spans', placeOfSpan)
  }

  /** Lists slow and failed requests. The result is `absent` if the archive is too old for this. */
  slowRequests(query: SlowRequestsQuery = {}): Promise<Found<shape.SlowRequestsAnswer>> {
    return this.list('/v1/slow-requests', query, shape.slowRequestsAnswer, 'requests', placeOfSpan)
  }

  /**
   * Reads whole spans in storage order. The result is `absent` if the archive is too old for this.
   * A page has up to `limit` spans of each archive, and may repeat those of another page.
   */
  async scan(query: ScanQuery = {}): Promise<Found<shape.ScanAnswer>> {
    const cursors = query.before?.split(CURSOR_JOINT) ?? []
    const cursorOf = (url: string): string | undefined => cursors[this.urls.indexOf(url)]
    const urls = this.urls.filter(url => cursorOf(url) !== '')
    const pages = await this.fanOut.ask(urls, url =>
      this.read(url, '/v1/archive/spans', { ...query, before: cursorOf(url) }, shape.scanAnswer),
    )
    const next = this.urls.map(url => {
      const page = pages[urls.indexOf(url)]
      return page?.type === 'found' ? (page.value.next ?? '') : ''
    })
    const gaps = pages.flatMap((page, at) =>
      page.type === 'found' ? page.value.gaps : `${page.reason} (${urls[at]})`,
    )
    const found = combined(pages, (one, other) => ({
      ...one,
      spans: uniqueBy([...one.spans, ...other.spans], spanIdOf),
    }))
    return mapFound(found, page => ({
      ...page,
      gaps,
      next: next.some(Boolean) ? next.join(CURSOR_JOINT) : null,
    }))
  }

  request(traceId: string): Promise<Found<shape.RequestAnswer>> {
    return this.get(
      `/v1/requests/${encodeURIComponent(traceId)}`,
      shape.requestAnswer,
      (one, other) => ({
        ...mergeSpans(one, other),
        instances: spanUnion(one.instances, other.instances),
        isPartial: one.isPartial || other.isPartial,
      }),
    )
  }

  status(): Promise<Found<shape.ArchiveStatus>> {
    return this.get('/v1/archive/status', shape.archiveStatus, mergeStatus)
  }

  audit(): Promise<Found<AuditReport>> {
    return this.get('/v1/audit', auditReport, mergeAudits)
  }

  /** `id` is from `audit`. Archives that were cut off from each other may number it differently. */
  async acknowledge(id: number): Promise<Found<Violation>> {
    const post = (url: string, own: number): Promise<Found<Violation>> =>
      this.send(url, '/v1/audit/acknowledge', { id: own }, violation, 'POST')
    if (this.urls.length === 1) return post(this.url, id)
    const merged = await this.audit()
    if (merged.type !== 'found') return merged
    const [wanted] = merged.value.violations.filter(one => one.id === id).map(identityOf)
    const results = await this.fanOut.ask<Violation>(this.urls, async url => {
      const found = await this.read(url, '/v1/audit', {}, auditReport)
      if (found.type !== 'found') return found
      const own = found.value.violations.find(one => identityOf(one) === wanted)
      return own ? post(url, own.id) : { type: 'absent', reason: `there is no violation ${id}` }
    })
    return combined(results, one => one)
  }

  async close(): Promise<void> {
    await Promise.all([this.connections.close(), this.fanOut.close()])
  }

  private async get<T>(
    path: string,
    schema: z.ZodType<T>,
    merge: NoInfer<(one: T, other: T) => T>,
  ): Promise<Found<T>> {
    return combined(
      await this.fanOut.ask(this.urls, url => this.read(url, path, {}, schema)),
      merge,
    )
  }

  private async list<Field extends string, T extends Paging & Record<Field, unknown[]>>(
    path: string,
    query: ListQuery,
    schema: z.ZodType<T>,
    field: Field,
    placing: NoInfer<Placing<T[Field][number]>>,
  ): Promise<Found<T>> {
    if (this.urls.length === 1 && !query.before?.includes(CURSOR_JOINT))
      return this.read(this.url, path, query, schema)
    const list = new MergedList(query, placing)
    const parts = await this.fanOut.ask(this.urls, url =>
      list.read(async part =>
        mapFound(await this.read(url, path, part, schema), page => ({
          ...page,
          rows: page[field],
        })),
      ),
    )
    const found = combined(
      parts.map(part => mapFound(part, one => [one])),
      (one, other) => [...one, ...other],
    )
    return mapFound(found, all => {
      const { rows, ...paging } = list.merge(all)
      return schema.parse({ [field]: rows, ...paging })
    })
  }

  private read<T extends z.ZodType>(
    url: string,
    path: string,
    query: Readonly<Record<string, string | number | boolean | undefined>>,
    schema: T,
  ): Promise<Found<z.output<T>>> {
    const send = () => this.send(url, path, query, schema)
    return this.breakers?.get(url)?.call(send) ?? send()
  }

  private async send<T extends z.ZodType>(
    url: string,
    path: string,
    query: Readonly<Record<string, string | number | boolean | undefined>>,
    schema: T,
    method: 'GET' | 'POST' = 'GET',
  ): Promise<Found<z.output<T>>> {
    const { token, timeoutMs, connections } = this
    const call = { method, path: path + queryText(query), token, timeoutMs, connections }
    const { value, error } = await callJson(url, { ...call, isCostly: true })
    if (error !== null) return failureOf(error)
    const result = schema.safeParse(value)
    if (result.success) return { type: 'found', value: result.data }
    const place = result.error.issues[0]?.path.join('.') ?? ''
    const reason = `the archive's response has an unexpected shape at ${place}`
    return { type: 'failed', code: 'odd', reason }
  }
}

function failureOf({ fault, status, reason }: CallError): Found<never> {
  const [type, unreachable] = ['failed', 'the archive is unreachable'] as const
  if (status === 404) return { type: 'absent', reason }
  if (status === 200) return { type, code: 'odd', reason: "the archive's response is not JSON" }
  if (fault === 'refused') return { type, code: fault, reason }
  if (fault === 'tls') return { type, code: 'refused', reason: `${unreachable}: ${reason}` }
  if (fault === 'timeout')
    return { type, code: fault, reason: 'the archive did not respond in time' }
  return { type, code: 'unreachable', reason: unreachable }
}

function mapFound<T, U>(found: Found<T>, change: (value: T) => U): Found<U> {
  return found.type === 'found' ? { type: 'found', value: change(found.value) } : found
}

const placeOfSpan: Placing<
  Pick<shape.SpanLine, 'traceId' | 'spanId' | 'startMicros' | 'durationMicros'>
> = span => ({ ...span, id: spanIdOf(span) })

/** An archive lists a handoff at its newest span. */
const placeOfHandoff: Placing<shape.HandoffLine> = line => {
  const starts = [line, line.giver, line.taker].map(one => one?.startMicros ?? 0)
  return { ...line, startMicros: Math.max(...starts), id: `${line.config}.${line.shard}` }
}

function queryText(query: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const parts = Object.entries(query)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`)
  return parts.length === 0 ? '' : `?${parts.join('&')}`
}
