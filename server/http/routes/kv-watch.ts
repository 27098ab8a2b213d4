// `/v1/watch`: one key or all keys with a prefix, followed by their changes, as server-sent events.
// POST takes the cursor as its body: with thousands of shards, a cursor may not fit in a URL or a
// header.

import type { ByteString } from '../../base/bytes.ts'
import { LIST_KEYS_MAX, REQUEST_TIMEOUT_MS, WATCH_SHARDS_MAX } from '../../base/limits.ts'
import { machineProblem } from '../../base/machine-problem.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { keyProblem } from '../gate/auth.ts'
import { WATCHERS_MAX } from '../gate/bounds.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { checkedKey } from '../gate/target.ts'
import { contentHeaders, type Route } from '../route.ts'
import { ClusterFeed } from '../watch/cluster-feed.ts'
import { CURSOR_BYTES_MAX, clusterTag, parseCursor, START } from '../watch/cursor.ts'
import { keyEvents, type Watched, type WatchSources } from '../watch/key-events.ts'
import { Permits, permitsByNumber } from '../watch/permits.ts'
import { pingFor, TICK_MS } from '../watch/ticks.ts'
import { type Page, rangeOf, readPage } from './key-pages.ts'
import type { KvRoutesOptions } from './kv-replies.ts'
import { RESUME_DOC, WATCH_DOC } from './kv-watch-docs.ts'

const STREAM_HEADERS = [...contentHeaders('text/event-stream'), 'X-Accel-Buffering', 'no']
/** How many pages of listings may be in memory at once. Each has a few MiB. */
const PAGES_MAX = 4
/**
 * How many single-key watches per shard may read their key at once. They have their own permits, so
 * that they never queue behind listings.
 */
const KEY_READS_MAX = 16
/** From this cluster version on, every node accepts cursors that name cluster and epoch. */
const CURSOR_CLUSTER_VERSION = 3

export function watchRoutes(options: KvRoutesOptions): readonly Route[] {
  const watches = new Watches(options)
  const get = (exchange: Exchange): HttpResponse | Problem =>
    watches.open(exchange, exchange.query.get('after') ?? '')
  const post = (exchange: Exchange): null => {
    exchange.readBody(CURSOR_BYTES_MAX, body => {
      exchange.respond(isProblem(body) ? body : watches.open(exchange, body.toString().trim()))
    })
    return null
  }
  const route = { path: '/v1/watch', op: 'watch', role: 'reader', scope: 'key' } as const
  const query = ['prefix', 'key', 'list']
  return [
    { ...route, method: 'GET', query: [...query, 'after'], doc: WATCH_DOC, handle: get },
    { ...route, method: 'POST', query, doc: RESUME_DOC, handle: post },
  ]
}

/** State shared by all watches of one node. */
class Watches {
  private readonly options: KvRoutesOptions
  private readonly feed: ClusterFeed
  private readonly pagePermits = new Permits(PAGES_MAX)
  private readonly keyPermits = permitsByNumber(KEY_READS_MAX)
  private count = 0
  private name: string | null = null
  private clusterVersion = 0
  private versionReadAt = Number.NEGATIVE_INFINITY

  constructor(options: KvRoutesOptions) {
    this.options = options
    this.feed = new ClusterFeed(options)
  }

  open(exchange: Exchange, cursor: string): HttpResponse | Problem {
    const watched = watchedBy(this.options, exchange, cursor)
    if (isProblem(watched)) return watched
    if (this.count >= WATCHERS_MAX) {
      return problem('overloaded', `this node already serves ${WATCHERS_MAX} watches`)
    }
    const events = (signal: AbortSignal) => this.events(watched, signal)
    return { status: 200, headers: STREAM_HEADERS, body: { events } }
  }

  private async *events(watched: Watched, signal: AbortSignal): AsyncGenerator<string> {
    this.count += 1
    try {
      yield* keyEvents(this.sourcesOf(watched), watched, signal)
    } finally {
      this.count -= 1
    }
  }

  private sourcesOf({ prefix, isExact }: Watched): WatchSources {
    const { options, feed } = this
    const { watchResets } = options.traffic
    const shardOf = (key: ByteString): number => options.describe(key).shard
    this.name ??= options.status().cluster
    return {
      feed,
      shardOf,
      cluster: clusterTag(this.name, options.cluster().identity),
      page: after => (isExact ? pageOfKey : pageOfPrefix)(options, prefix, after),
      permits: isExact ? this.keyPermits(shardOf(prefix)) : this.pagePermits,
      hasOldNodes: () => this.hasOldNodes(),
      open: options.traffic.watches,
      onReset: reason => watchResets.set(reason, (watchResets.get(reason) ?? 0) + 1),
    }
  }

  /**
   * Whether the cluster may have nodes that accept only the old cursor format. This is called for
   * every event and building the status is costly, so the cluster version is cached.
   */
  private hasOldNodes(): boolean {
    if (
      this.clusterVersion < CURSOR_CLUSTER_VERSION &&
      performance.now() - this.versionReadAt > TICK_MS
    ) {
      this.clusterVersion = this.options.status().rules.current
      this.versionReadAt = performance.now()
    }
    return this.clusterVersion < CURSOR_CLUSTER_VERSION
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
  const { shards, gids } = options.cluster()
  if (gids.length === 0) {
    return problem('no-group', machineProblem(options.status()) ?? 'no group has joined')
  }
  if (shards > WATCH_SHARDS_MAX) {
    const detail = `watches support up to ${WATCH_SHARDS_MAX} shards, and this cluster has ${shards}`
    return problem('bad-request', detail)
  }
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
  const prefix = query.get('key') ?? query.get('prefix') ?? grant?.keyPrefix ?? ''
  const denied = grant === null ? null : keyProblem(grant, prefix)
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
