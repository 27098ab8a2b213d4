// `GET /v1/keys`: lists keys and folders in either direction, optionally with values. The response
// is one page, a stream of all keys as JSON lines, or a count.

import { textOf } from '../../base/bytes.ts'
import { LIST_KEYS_MAX, SNAPSHOT_KEYS_MAX } from '../../base/limits.ts'
import { isFolder, listedAfter } from '../../shardkv/kv/list-order.ts'
import type { ListedEntry } from '../../shardkv/wire/reply.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { LIST_STREAMS_MAX } from '../gate/bounds.ts'
import { routingOf } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { KEYLESS } from '../request-trace.ts'
import type { Body } from '../responses/body.ts'
import { withinBudget } from '../responses/reservation.ts'
import { contentHeaders, jsonResponse, type Route } from '../route.ts'
import { compactValue, itemValue, type JsonItem, jsonLines, slicedResponse } from './json-values.ts'
import { type Page, type PageRequest, readPage } from './key-pages.ts'
import { LINES_TYPE, LIST_DOC } from './kv-docs.ts'
import type { KvRoutesOptions } from './kv-replies.ts'
import { pageRequestOf } from './list-query.ts'
import { paced, pacedKindOf } from './paced-calls.ts'
import { type SnapshotBudget, SnapshotReads } from './snapshot-reads.ts'

/**
 * Reads the first page of a range, and passes it to `encode`. Each page gets the request's full
 * timeout, and counts in the node's budget until it is encoded.
 */
type Pages = <Result>(
  range: PageRequest,
  encode: (page: Page) => Promise<Result>,
) => Promise<Result | Problem>
type Render = (entry: ListedEntry) => JsonItem
/** The entries of a page as lines of JSON. */
type Lines = Pick<Page, 'next'> & { readonly text: string | Body }
/** The number of open streams of listings. */
type Streams = { open: number }

const DEFAULT_LIMIT = 100
const ACCEPTS_LINES = /\bapplication\/(?:x-ndjson|ndjson|jsonl)\b/i
const LINES_HEADERS = [...contentHeaders(LINES_TYPE), 'X-Accel-Buffering', 'no']

export function listRoute(budget: SnapshotBudget): Route<KvRoutesOptions> {
  const streams = { open: 0 }
  return {
    method: 'GET',
    path: '/v1/keys',
    op: 'list',
    role: 'reader',
    scope: 'key',
    query: [
      ...['prefix', 'from', 'to', 'after', 'shard'],
      ...['limit', 'values', 'count', 'skipLost', 'reverse', 'delimiter', 'consistency'],
    ],
    doc: LIST_DOC,
    handle: (exchange, options) =>
      handleList(
        forToken(options, exchange.grant?.name),
        { streams, snapshots: new SnapshotReads(options, budget) },
        exchange,
      ),
  }
}

/** The options with a gateway that makes every call in this token's name, for admission. */
function forToken(options: KvRoutesOptions, tokenName: string | undefined): KvRoutesOptions {
  const { gateway } = options
  const call: typeof gateway.call = (request, routing) =>
    gateway.call(request, { ...routing, tokenName })
  return { ...options, gateway: { ...gateway, call } }
}

async function handleList(
  shared: KvRoutesOptions,
  { streams, snapshots }: { readonly streams: Streams; readonly snapshots: SnapshotReads },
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
  const { deadlineMs, retryMs } = routing
  const options = { ...shared, retryMs }
  const isSnapshot = exchange.query.get('consistency') === 'snapshot'
  const pacedAs = pacedKindOf(exchange)
  const fillsNames = !isLines && pacedAs === undefined
  const pages: Pages = (range, encode) =>
    withinBudget(paced(options, pacedAs, deadlineMs), async (counted, reservation) => {
      const page = await (isSnapshot
        ? snapshots.page(range, routing, reservation)
        : readPage(counted, range, performance.now() + deadlineMs, { fillsNames }))
      return isProblem(page) ? page : encode(page)
    })
  // Clients of ordinary lists rely on getting all UTF-8 as text.
  const render: Render = entry => entryJson(entry, request, isSnapshot ? compactValue : itemValue)
  let response: HttpResponse | Problem
  if (exchange.query.get('count') === 'true')
    response = isSnapshot
      ? await countAtOnce(pages, request)
      : await countKeys(options, request, deadlineMs)
  else if (isLines && exchange.method === 'GET')
    response = await asLines(pages, request, render, streams)
  else response = await asPage(pages, request, render)
  const outcome = isProblem(response) ? response.code : 'ok'
  const headers = exchange.traced(outcome !== 'ok', () => {
    return { op: 'list', outcome, ...KEYLESS, attempts: [], tries: 1 }
  })
  return { ...response, headers: [...response.headers, ...headers] }
}

function asPage(
  pages: Pages,
  request: PageRequest,
  render: Render,
): Promise<HttpResponse | Problem> {
  return pages(request, ({ entries, next }) =>
    slicedResponse({ keys: [], next: next === null ? null : textOf(next) }, entries, render),
  )
}

/**
 * Streams all pages, reading the next once the client has consumed the last. If a page cannot be
 * read, the response is aborted. A proxy may hide that, so only the final line proves that the list
 * is complete.
 */
async function asLines(
  pages: Pages,
  request: PageRequest,
  render: Render,
  streams: Streams,
): Promise<HttpResponse | Problem> {
  const encode = async ({ entries, next }: Page): Promise<Lines> => ({
    text: await jsonLines(entries, render),
    next,
  })
  const first = await pages(request, encode)
  if (isProblem(first)) return first
  if (streams.open >= LIST_STREAMS_MAX)
    return problem('overloaded', 'too many lists are being sent')
  const events = async function* (signal: AbortSignal): AsyncGenerator<string | Body> {
    streams.open += 1
    try {
      for (
        let page: Lines | Problem = first;
        ;
        page = await pages(listedAfter(request, page.next), encode)
      ) {
        signal.throwIfAborted()
        if (isProblem(page)) throw new Error(page.detail)
        yield page.text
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
  entry: ListedEntry,
  { hasValues }: PageRequest,
  show: typeof itemValue,
): JsonItem {
  const { key, version, value, ttlMs } = entry
  if (isFolder(entry)) return { key: textOf(key), version, isFolder: true }
  const ttl = ttlMs === undefined ? {} : { ttl: ttlMs / 1000 }
  const fields = { key: textOf(key), version, ...ttl }
  return hasValues ? { ...fields, value: show(value) } : fields
}

function countAtOnce(pages: Pages, request: PageRequest): Promise<HttpResponse | Problem> {
  const all = { ...request, limit: SNAPSHOT_KEYS_MAX, hasValues: false }
  return pages(all, async ({ entries }) => jsonResponse({ count: entries.length, next: null }))
}

/** Counts keys until half the deadline has passed. The client continues after `next`. */
async function countKeys(
  options: KvRoutesOptions,
  request: PageRequest,
  deadlineMs: number,
): Promise<HttpResponse | Problem> {
  const beganAt = performance.now()
  let count = 0
  let part = { ...request, limit: LIST_KEYS_MAX, hasValues: false }
  for (;;) {
    const page = await readPage(options, part, beganAt + deadlineMs)
    if (isProblem(page)) return page
    count += page.entries.length
    if (page.next === null) return jsonResponse({ count, next: null })
    const isLate = performance.now() - beganAt > deadlineMs / 2
    if (isLate) return jsonResponse({ count, next: textOf(page.next) })
    part = listedAfter(part, page.next)
  }
}
