// `/v1/watch`: one key or all keys with a prefix, followed by their changes, as server-sent events.
// `/v1/changes` has the same content as pages of JSON. POST takes the cursor as its body: with
// thousands of shards, a cursor may not fit in a URL or a header.

import type { ByteString } from '../../base/bytes.ts'
import { LIST_KEYS_MAX, REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { defaultPrefix, keyProblem } from '../gate/auth.ts'
import { routingOf } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { checkedKey } from '../gate/target.ts'
import { withinBudget } from '../responses/reservation.ts'
import { contentHeaders, type Route } from '../route.ts'
import { readChanges } from '../watch/change-page.ts'
import type { ClusterFeed } from '../watch/cluster-feed.ts'
import { CURSOR_BYTES_MAX, clusterTag, parseCursor, START } from '../watch/cursor.ts'
import { keyEvents, shardToFollow, type Watched, type WatchSources } from '../watch/key-events.ts'
import { KeyListener } from '../watch/key-listener.ts'
import { lingering } from '../watch/linger.ts'
import { Permits, permitsByNumber } from '../watch/permits.ts'
import { pingFor } from '../watch/ticks.ts'
import { feedProblem, waitMsOf } from '../watch/wait.ts'
import { type Page, rangeOf, readPage } from './key-pages.ts'
import type { KvRoutesOptions } from './kv-replies.ts'
import { CHANGES_DOC, RESUME_CHANGES_DOC, RESUME_DOC, WATCH_DOC } from './kv-watch-docs.ts'

const STREAM_HEADERS = [...contentHeaders('text/event-stream'), 'X-Accel-Buffering', 'no']
/** How many pages of listings may be in memory at once. Each has a few MiB. */
const PAGES_MAX = 4
/**
 * How many single-key watches per shard may read their key at once. They have their own permits, so
 * that they never queue behind listings.
 */
const KEY_READS_MAX = 16

type Result = HttpResponse | Problem
type Handler = (
  exchange: Exchange,
  options: KvRoutesOptions,
  cursor: string,
) => Result | Promise<Result>

export function watchRoutes(watches: Watches): readonly Route<KvRoutesOptions>[] {
  const open: Handler = (...request) => watches.open(...request)
  const poll: Handler = (...request) => watches.poll(...request)
  const query = ['prefix', 'key', 'list']
  const stream = { path: '/v1/watch', op: 'watch', role: 'reader', scope: 'key' } as const
  const pages = { ...stream, path: '/v1/changes', op: 'wait' } as const
  return [
    { ...stream, doc: WATCH_DOC, ...cursorInQuery(query, open) },
    { ...stream, doc: RESUME_DOC, ...cursorInBody(query, open) },
    { ...pages, doc: CHANGES_DOC, ...cursorInQuery([...query, 'wait'], poll) },
    { ...pages, doc: RESUME_CHANGES_DOC, ...cursorInBody([...query, 'wait'], poll) },
  ]
}

function cursorInQuery(query: readonly string[], handler: Handler) {
  const handle = (exchange: Exchange, options: KvRoutesOptions) =>
    handler(exchange, options, exchange.query.get('after') ?? '')
  return { method: 'GET', query: [...query, 'after'], handle } as const
}

function cursorInBody(query: readonly string[], handler: Handler) {
  const handle = async (exchange: Exchange, options: KvRoutesOptions): Promise<Result> => {
    const body = await new Promise<Buffer | Problem>(done =>
      exchange.readBody(CURSOR_BYTES_MAX, done),
    )
    return isProblem(body) ? body : handler(exchange, options, body.toString().trim())
  }
  return { method: 'POST', query, handle } as const
}

/** State shared by all watches and waiting requests of a process. */
export class Watches {
  private readonly feed: ClusterFeed
  private readonly pagePermits = new Permits(PAGES_MAX)
  private readonly keyPermits = permitsByNumber(KEY_READS_MAX)
  private readonly linger: ReturnType<typeof lingering>
  private name: string | null = null

  constructor(feed: ClusterFeed) {
    this.feed = feed
    this.linger = lingering(feed)
  }

  open(exchange: Exchange, options: KvRoutesOptions, cursor: string): HttpResponse | Problem {
    const watched = watchedBy(options, exchange, cursor)
    if (isProblem(watched)) return watched
    const { watches, clients } = options.traffic
    const sources: WatchSources = {
      ...this.sourcesOf(options, exchange, watched),
      open: watches,
      ofClient: clients.of(exchange.grant)?.subscriptions,
      onTrouble: ending => exchange.note(ending),
    }
    const events = (signal: AbortSignal) => keyEvents(sources, watched, signal)
    return { status: 200, headers: STREAM_HEADERS, body: { events } }
  }

  poll(exchange: Exchange, options: KvRoutesOptions, cursor: string): Problem | Promise<Result> {
    const waitMs = waitMsOf(exchange)
    if (typeof waitMs !== 'number') return waitMs
    const routing = routingOf(exchange)
    if (isProblem(routing)) return routing
    const watched = watchedBy(options, exchange, cursor)
    if (isProblem(watched)) return watched
    return exchange.wait(signal => {
      const sources = this.sourcesOf(options, exchange, watched)
      this.linger(shardToFollow(sources, watched), options.traffic)
      return readChanges(sources, watched, { ...routing, waitMs, signal })
    })
  }

  /** The caller must close the listener. */
  listen(options: KvRoutesOptions, key: ByteString, signal: AbortSignal): KeyListener {
    const { shard } = options.describe(key)
    if (!signal.aborted) this.linger(shard, options.traffic)
    return new KeyListener(this.feed, key, shard, signal)
  }

  private sourcesOf(
    options: KvRoutesOptions,
    exchange: Exchange,
    { prefix, isExact }: Watched,
  ): WatchSources {
    const { feed } = this
    const { watchResets } = options.traffic
    const shardOf = (key: ByteString): number => options.describe(key).shard
    this.name ??= options.status().cluster
    return {
      feed,
      shardOf,
      cluster: clusterTag(this.name, options.cluster().identity),
      page: after =>
        withinBudget(options, counted =>
          (isExact ? pageOfKey : pageOfPrefix)(counted, prefix, after),
        ),
      permits: isExact ? this.keyPermits(shardOf(prefix)) : this.pagePermits,
      onReset: reason => {
        watchResets.set(reason, (watchResets.get(reason) ?? 0) + 1)
        exchange.note(`watch-${reason}`)
      },
    }
  }
}

function watchedBy(
  options: KvRoutesOptions,
  exchange: Exchange,
  cursor: string,
): Watched | Problem {
  const keys = keysOf(exchange)
  if (isProblem(keys)) return keys
  const list = exchange.query.get('list') ?? 'true'
  if (list !== 'true' && list !== 'false')
    return problem('bad-request', 'list must be true or false')
  const ping = pingFor(exchange)
  if (typeof ping !== 'string') return ping
  const rejection = feedProblem(options, exchange)
  if (rejection !== null) return rejection
  const given = exchange.header('last-event-id') || cursor || START
  const after = parseCursor(given)
  if (given !== START && after === null) {
    return problem('bad-request', 'the cursor is malformed: pass the id of a watch event unchanged')
  }
  return { ...keys, after, hasListing: list === 'true', ping }
}

function keysOf({ query, grant }: Exchange): Pick<Watched, 'prefix' | 'isExact'> | Problem {
  const isExact = query.has('key')
  if (isExact && query.has('prefix')) return problem('bad-request', 'give key or prefix, not both')
  const prefix = query.get('key') ?? query.get('prefix') ?? defaultPrefix(grant)
  const denied = grant === null ? null : keyProblem(grant, prefix, 'read')
  if (denied !== null) return denied
  const checked = prefix === '' && !isExact ? prefix : checkedKey(prefix)
  return typeof checked === 'string' ? { prefix, isExact } : checked
}

async function pageOfPrefix(
  options: KvRoutesOptions,
  prefix: ByteString,
  after: ByteString,
): Promise<Page | string> {
  const range = rangeOf({ prefix, after, from: '', to: '' })
  const request = { ...range, prefix, limit: LIST_KEYS_MAX, hasValues: true }
  const page = await readPage(options, request, performance.now() + REQUEST_TIMEOUT_MS)
  return isProblem(page) ? `the keys cannot be listed: ${page.detail}` : page
}

/** Lists a single key by an ordinary read, which needs only the key's own group. */
async function pageOfKey(
  { gateway }: KvRoutesOptions,
  key: ByteString,
  after: ByteString,
): Promise<Page | string> {
  if (after >= key) return { entries: [], next: null }
  const routing = { deadlineMs: REQUEST_TIMEOUT_MS, isDirect: false }
  const { reply } = await gateway.call({ type: 'get', key, consistency: 'linearizable' }, routing)
  if (reply?.type === 'noSuchKey') return { entries: [], next: null }
  if (reply?.type !== 'ok')
    return 'the key cannot be read: it is locked, or its group is unavailable'
  return { entries: [{ key, version: reply.version, value: reply.value }], next: null }
}
