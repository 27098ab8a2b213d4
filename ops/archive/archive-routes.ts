// The HTTP API of the archive. Authentication and error handling are the same as on a node.

import type { Exchange, HttpResponse } from '../../server/http/exchange.ts'
import { PEER_GRANT } from '../../server/http/gate/auth.ts'
import { isProblem, type Problem, problem, statusOf } from '../../server/http/gate/problem.ts'
import { jsonResponse, type Route } from '../../server/http/route.ts'
import { BODY_BYTES_MAX } from '../../server/telemetry/otlp/otlp-span.ts'
import { AUDIT_STAMP_HEADER } from '../../server/telemetry/otlp/span-model.ts'
import type { Archive, StoreResult } from './archive.ts'
import { EXPORT_DOC, itemDoc, listDoc, NUMBER, STATUS_DOC, TRACE_ID } from './archive-docs.ts'
import { listingOf, scanOf, slowRequestsOf, traceIdOf, twoNumbers } from './archive-query.ts'
import { exportResponse, statusResponse } from './otlp-response.ts'
import type { ArchiveQuery } from './query.ts'
import type { ReaderQuery } from './thread.ts'

export type ArchiveRoutesOptions = {
  readonly archive: Pick<Archive, 'store' | 'query' | 'status' | 'audit' | 'feed'>
  /** The base URLs of the other archives that this one has caught up with. */
  readonly copiedFrom?: () => readonly string[]
  readonly nowMs: () => number
  /** The largest export request, both before and after decompression. */
  readonly bodyBytesMax?: number
  /** Reports the HTTP status of each export request, for metrics. */
  readonly onExport?: (status: number) => void
}

const INTERVAL = ['from', 'to']
const PAGE = ['limit', 'before']
const QUERY = {
  instances: ['gid', 'minMicros', 'origin', 'outcome', 'order', ...INTERVAL, ...PAGE],
  handoffs: ['shard', 'config', 'gid', ...INTERVAL, ...PAGE],
  timeline: ['gid', ...INTERVAL, ...PAGE],
  spans: ['name', 'gid', 'shard', 'config', 'outcome', 'minMicros', 'order', ...INTERVAL, ...PAGE],
} as const

export function archiveRoutes(options: ArchiveRoutesOptions): readonly Route[] {
  return [
    exportRoute(options),
    statusRoute(options),
    ...itemRoutes(options),
    ...listRoutes(options),
    ...wholeSpanRoutes(options),
  ]
}

function exportRoute(options: ArchiveRoutesOptions): Route {
  return {
    method: 'POST',
    path: '/v1/traces',
    role: 'writer',
    isForPeers: true,
    isHot: true,
    doc: EXPORT_DOC,
    problemResponse: otlpError,
    handle: async exchange => {
      const found = await handleExport(options, exchange)
      options.onExport?.(isProblem(found) ? statusOf(found) : found.status)
      return found
    },
  }
}

/** Encodes an error as an OTLP Status; null if the request is neither JSON nor protobuf. */
function otlpError(found: Problem, exchange: Exchange): HttpResponse | null {
  const encoding = encodingOf(exchange.header('content-type') ?? '')
  if (encoding === null) return null
  const headers = [...headersOf(encoding), ...found.headers]
  const body = statusResponse(encoding, `${found.code}: ${found.detail}`)
  return { status: statusOf(found), headers, body, problem: found.code }
}

async function handleExport(
  options: ArchiveRoutesOptions,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const { archive, bodyBytesMax = BODY_BYTES_MAX } = options
  const encoding = encodingOf(exchange.header('content-type') ?? '')
  if (encoding === null) {
    const types = 'application/json or application/x-protobuf'
    return problem('unsupported-media-type', `the body must be ${types}`)
  }
  const compression = (exchange.header('content-encoding') ?? 'identity').toLowerCase()
  if (compression !== 'gzip' && compression !== 'identity') {
    return problem('unsupported-media-type', 'Content-Encoding must be gzip or identity')
  }
  const body = await new Promise<Buffer | Problem>(resolve =>
    exchange.readBody(bodyBytesMax, resolve),
  )
  if (!Buffer.isBuffer(body)) return body
  const { grant } = exchange
  const isFromNode = grant === PEER_GRANT
  const sender = isFromNode
    ? undefined
    : { name: grant?.name ?? '', mayForward: grant?.role === 'admin' }
  const isGzip = compression === 'gzip'
  const result = await archive.store({ encoding, isFromNode, sender, isGzip, body })
  return storeResponse(result, encoding, archive.audit.stamp)
}

function encodingOf(contentType: string): 'json' | 'protobuf' | null {
  if (/^application\/json *(?:;|$)/i.test(contentType)) return 'json'
  return /^application\/x-protobuf *(?:;|$)/i.test(contentType) ? 'protobuf' : null
}

const CONTENT_TYPES = { json: 'application/json', protobuf: 'application/x-protobuf' } as const

function headersOf(encoding: 'json' | 'protobuf'): readonly string[] {
  return ['Content-Type', CONTENT_TYPES[encoding], 'X-Content-Type-Options', 'nosniff']
}

function storeResponse(
  result: StoreResult,
  encoding: 'json' | 'protobuf',
  stamp: string,
): HttpResponse | Problem {
  if (result.type !== 'stored') return storeProblem(result)
  const rejected = result.rejected + result.expired
  const body = exportResponse(encoding, { rejected, reason: result.reason })
  return { status: 200, headers: [...headersOf(encoding), AUDIT_STAMP_HEADER, stamp], body }
}

export function storeProblem(result: Exclude<StoreResult, { type: 'stored' }>): Problem {
  switch (result.type) {
    case 'overloaded':
      return problem('overloaded', 'too many batches are waiting to be written')
    case 'noRoom':
      return problem('no-room', 'the disk of the archive is full; the batch may be sent again')
    case 'bad':
      return problem(result.isTooLarge ? 'too-large' : 'bad-request', result.reason)
  }
}

const READ = { method: 'GET', role: 'reader' } as const

function statusRoute({ archive }: ArchiveRoutesOptions): Route {
  const handle = () => jsonResponse(archive.status())
  return { ...READ, role: 'monitor', path: '/v1/archive/status', doc: STATUS_DOC, handle }
}

function itemRoutes(options: ArchiveRoutesOptions): readonly Route[] {
  const itemRoute = (
    path: string,
    doc: Route['doc'],
    read: (path: string) => ArchiveQuery | Problem,
  ) => ({
    ...READ,
    path,
    doc,
    handle: (exchange: Exchange) => respondTo(options, read(exchange.path)),
  })
  const byTrace = (type: 'trace' | 'request', prefix: string) => (path: string) => {
    const traceId = traceIdOf(path, prefix)
    return typeof traceId === 'string' ? ({ type, traceId } as const) : traceId
  }
  return [
    itemRoute(
      '/v1/traces/{traceId}',
      itemDoc('trace', 'All spans of a trace', 'Trace', { traceId: TRACE_ID }),
      byTrace('trace', '/v1/traces/'),
    ),
    itemRoute(
      '/v1/requests/{traceId}',
      itemDoc('request', "A request's spans, and the instances that decided it", 'Request', {
        traceId: TRACE_ID,
      }),
      byTrace('request', '/v1/requests/'),
    ),
    itemRoute(
      '/v1/instances/{gid}/{slot}',
      itemDoc('instance', 'What happened in a slot', 'Instance', { gid: NUMBER, slot: NUMBER }),
      path => {
        const found = twoNumbers(path, '/v1/instances/')
        return isProblem(found) ? found : { type: 'instance', gid: found[0], slot: found[1] }
      },
    ),
    itemRoute(
      '/v1/handoffs/{config}/{shard}',
      itemDoc('handoff', "One shard's move, both sides", 'Handoff', {
        config: NUMBER,
        shard: NUMBER,
      }),
      path => {
        const found = twoNumbers(path, '/v1/handoffs/')
        return isProblem(found) ? found : { type: 'handoff', config: found[0], shard: found[1] }
      },
    ),
  ]
}

function listRoutes(options: ArchiveRoutesOptions): readonly Route[] {
  const list = (type: keyof typeof QUERY, doc: Route['doc']): Route => ({
    ...READ,
    path: `/v1/${type}`,
    query: QUERY[type],
    doc,
    handle: exchange => {
      const listing = listingOf(exchange.query, options.nowMs())
      return respondTo(options, isProblem(listing) ? listing : { type, ...listing })
    },
  })
  const { instances, handoffs, timeline, spans } = QUERY
  return [
    list('instances', listDoc('instances', 'Paxos instances', 'Instances', instances)),
    list('handoffs', listDoc('handoffs', 'Shard handoffs', 'Handoffs', handoffs)),
    list(
      'timeline',
      listDoc('timeline', 'Elections, configurations, starts, snapshots', 'Timeline', timeline),
    ),
    list('spans', listDoc('spans', 'Search all spans', 'Spans', spans)),
  ]
}

function wholeSpanRoutes(options: ArchiveRoutesOptions): readonly Route[] {
  const slow = ['only', 'minMicros', 'keyHash', 'tokenName', 'shard', 'order', ...INTERVAL, ...PAGE]
  const scan = ['class', 'name', 'gid', 'reverse', ...INTERVAL, ...PAGE]
  return [
    {
      ...READ,
      path: '/v1/slow-requests',
      query: slow,
      doc: listDoc(
        'slow-requests',
        'Requests that failed or took at least minMicros (default: 50 ms)',
        'SlowRequests',
        slow,
      ),
      handle: ({ query }) => respondTo(options, slowRequestsOf(query, options.nowMs())),
    },
    {
      ...READ,
      path: '/v1/archive/spans',
      query: scan,
      doc: listDoc('scan', 'Whole spans in storage order, for exports', 'Scan', scan),
      handle: ({ query }) => respondTo(options, scanOf(query, options.nowMs())),
    },
  ]
}

export async function respondTo(
  { archive }: ArchiveRoutesOptions,
  query: ReaderQuery | Problem,
): Promise<HttpResponse | Problem> {
  if (query.type === 'problem') return query
  const found = await archive.query(query)
  if (found.type === 'overloaded') return problem('overloaded', 'too many queries are queued')
  if (found.json === null) return problem('not-found', 'not found in the archive')
  return { ...jsonResponse(null), body: found.json }
}
