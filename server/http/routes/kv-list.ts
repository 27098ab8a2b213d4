// `GET /v1/keys`: lists keys in byte order, optionally with values. The response is one page, a
// stream of all keys as JSON lines, or a count.

import { type ByteString, textOf } from '../../base/bytes.ts'
import { LIST_KEYS_MAX } from '../../base/limits.ts'
import type { ListedEntry } from '../../shardkv/wire/reply.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { keyProblem } from '../gate/auth.ts'
import { LIST_STREAMS_MAX } from '../gate/bounds.ts'
import { routingOf } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { checkedKey } from '../gate/target.ts'
import { KEYLESS } from '../request-trace.ts'
import { contentHeaders, jsonResponse, type Route } from '../route.ts'
import { type Page, type PageRequest, rangeOf, readPage } from './key-pages.ts'
import { shownValue } from './kv-batch.ts'
import { LINES_TYPE, LIST_DOC } from './kv-docs.ts'
import type { KvRoutesOptions } from './kv-replies.ts'

/** Reads the page that begins at `from`. Each page gets the request's full timeout. */
type Pages = (from: ByteString) => Promise<Page | Problem>
/** The number of open streams of listings. */
type Streams = { open: number }

const DEFAULT_LIMIT = 100
const ACCEPTS_LINES = /\bapplication\/(?:x-ndjson|ndjson|jsonl)\b/i
const LINES_HEADERS = [...contentHeaders(LINES_TYPE), 'X-Accel-Buffering', 'no']

export function listRoute(options: KvRoutesOptions): Route {
  const streams = { open: 0 }
  return {
    method: 'GET',
    path: '/v1/keys',
    op: 'list',
    role: 'reader',
    scope: 'key',
    query: ['prefix', 'from', 'to', 'after', 'shard', 'limit', 'values', 'count', 'skipLost'],
    doc: LIST_DOC,
    handle: exchange => handleList(options, streams, exchange),
  }
}

async function handleList(
  options: KvRoutesOptions,
  streams: Streams,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const isLines = ACCEPTS_LINES.test(exchange.header('accept') ?? '')
  if (isLines && exchange.query.has('limit')) {
    return problem(
      'bad-request',
      'limit applies only to pages: a stream continues to the last key, or to ?to=',
    )
  }
  const request = pageRequestOf(exchange, isLines ? LIST_KEYS_MAX : DEFAULT_LIMIT)
  if (isProblem(request)) return request
  const { deadlineMs } = routing
  const pages: Pages = from =>
    readPage(options, { ...request, from }, performance.now() + deadlineMs)
  let response: HttpResponse | Problem
  if (exchange.query.get('count') === 'true')
    response = await countKeys(options, request, deadlineMs)
  else if (isLines && exchange.method === 'GET') response = await asLines(pages, request, streams)
  else response = await asPage(pages, request)
  const outcome = isProblem(response) ? response.code : 'ok'
  const headers = exchange.traced(outcome !== 'ok', () => {
    return { op: 'list', outcome, ...KEYLESS, attempts: [], tries: 1 }
  })
  return { ...response, headers: [...response.headers, ...headers] }
}

async function asPage(pages: Pages, request: PageRequest): Promise<HttpResponse | Problem> {
  const page = await pages(request.from)
  if (isProblem(page)) return page
  const keys = page.entries.map(entry => entryJson(entry, request))
  return jsonResponse({ keys, next: page.next === null ? null : textOf(page.next) })
}

/**
 * Streams all pages, reading the next once the client has consumed the last. If a page cannot be
 * read, the response is aborted. A proxy may hide that, so only the final line proves that the list
 * is complete.
 */
async function asLines(
  pages: Pages,
  request: PageRequest,
  streams: Streams,
): Promise<HttpResponse | Problem> {
  const first = await pages(request.from)
  if (isProblem(first)) return first
  if (streams.open >= LIST_STREAMS_MAX)
    return problem('overloaded', 'too many lists are being sent')
  const events = async function* (signal: AbortSignal): AsyncGenerator<string> {
    streams.open += 1
    try {
      for (let page: Page | Problem = first; ; page = await pages(`${page.next}\0`)) {
        signal.throwIfAborted()
        if (isProblem(page)) throw new Error(page.detail)
        yield page.entries.map(entry => `${JSON.stringify(entryJson(entry, request))}\n`).join('')
        if (page.next === null) break
      }
      yield '{"next":null}\n'
    } finally {
      streams.open -= 1
    }
  }
  return { status: 200, headers: LINES_HEADERS, body: { events } }
}

function entryJson(
  { key, version, value, ttlMs }: ListedEntry,
  { hasValues }: PageRequest,
): object {
  const ttl = ttlMs === undefined ? {} : { ttl: ttlMs / 1000 }
  const fields = { key: textOf(key), version, ...ttl }
  return hasValues ? { ...fields, value: shownValue(value) } : fields
}

/** Counts keys until half the deadline has passed. The client continues after `next`. */
async function countKeys(
  options: KvRoutesOptions,
  request: PageRequest,
  deadlineMs: number,
): Promise<HttpResponse | Problem> {
  const beganAt = performance.now()
  let count = 0
  let { from } = request
  for (;;) {
    const part = { ...request, from, limit: LIST_KEYS_MAX, hasValues: false }
    const page = await readPage(options, part, beganAt + deadlineMs)
    if (isProblem(page)) return page
    count += page.entries.length
    if (page.next === null) return jsonResponse({ count, next: null })
    const isLate = performance.now() - beganAt > deadlineMs / 2
    if (isLate) return jsonResponse({ count, next: textOf(page.next) })
    from = `${page.next}\0`
  }
}

function pageRequestOf({ query, grant }: Exchange, usualLimit: number): PageRequest | Problem {
  const tokenPrefix = grant?.keyPrefix ?? ''
  const prefix = query.get('prefix') ?? tokenPrefix
  const denied = grant === null ? null : keyProblem(grant, prefix)
  if (denied !== null) return denied
  const [after = '', from = '', to = ''] = ['after', 'from', 'to'].map(name => query.get(name))
  const bounds = { prefix, after, from, to }
  for (const [name, key] of Object.entries(bounds)) {
    const checked = key === '' ? key : checkedKey(key)
    if (typeof checked !== 'string') return problem('bad-request', `${name}: ${checked.detail}`)
  }
  const limit = Number(query.get('limit') ?? usualLimit)
  if (!Number.isInteger(limit) || limit < 1 || limit > LIST_KEYS_MAX) {
    return problem('bad-request', `limit must be 1 to ${LIST_KEYS_MAX}`)
  }
  for (const name of ['values', 'count', 'skipLost']) {
    if (/^(true|false)$/.test(query.get(name) ?? 'false')) continue
    return problem('bad-request', `${name} must be true or false`)
  }
  const hasValues = query.get('values') === 'true'
  const skipsLost = query.get('skipLost') === 'true'
  const request = { ...rangeOf(bounds), prefix, limit, hasValues, skipsLost }
  const shard = query.get('shard')
  if (shard === undefined) return request
  if (!/^\d{1,9}$/.test(shard)) return problem('bad-request', 'shard must be a shard number')
  return { ...request, shard: Number(shard) }
}
