// `GET /v1/watch`: one key or those that begin with a prefix, and then each of their changes, as server-sent events.

import type { ByteString } from '../../base/bytes.ts'
import { LIST_KEYS_MAX, REQUEST_TIMEOUT_MS, WATCH_SHARDS_MAX } from '../../base/limits.ts'
import type { Answer, Exchange } from '../exchange.ts'
import { keyProblem } from '../gate/auth.ts'
import { WATCHERS_MAX } from '../gate/bounds.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { checkedKey } from '../gate/target.ts'
import { contentHeaders, type Route } from '../route.ts'
import { ClusterFeed } from '../watch/cluster-feed.ts'
import { positionsIn, START } from '../watch/cursor.ts'
import { keyEvents, type Watched, type WatchSources } from '../watch/key-events.ts'
import { type Page, rangeOf, readPage } from './key-pages.ts'
import { WATCH_DOC } from './kv-docs.ts'
import type { KvRoutesOptions } from './kv-replies.ts'

const STREAM_HEADERS = [...contentHeaders('text/event-stream'), 'X-Accel-Buffering', 'no']

export function watchRoute(options: KvRoutesOptions): Route {
  const feed = new ClusterFeed(options)
  let open = 0
  const handle = (exchange: Exchange): Answer | Problem => {
    const watched = watchedBy(options, exchange)
    if (isProblem(watched)) return watched
    if (open >= WATCHERS_MAX) return problem('overloaded', 'too many event streams are open')
    const sources: WatchSources = {
      feed,
      page: after => pageOf(options, watched, after),
      shardOf: key => options.describe(key).shard,
    }
    const events = async function* (signal: AbortSignal): AsyncGenerator<string> {
      open += 1
      try {
        yield* keyEvents(sources, watched, signal)
      } finally {
        open -= 1
      }
    }
    return { status: 200, headers: STREAM_HEADERS, body: { events } }
  }
  return {
    method: 'GET',
    path: '/v1/watch',
    op: 'watch',
    role: 'reader',
    scope: 'key',
    query: ['prefix', 'key', 'after'],
    doc: WATCH_DOC,
    handle,
  }
}

function watchedBy({ cluster }: KvRoutesOptions, exchange: Exchange): Watched | Problem {
  const { query, grant } = exchange
  const own = grant?.keyPrefix ?? ''
  const isExact = query.has('key')
  if (isExact && query.has('prefix')) return problem('bad-request', 'give key or prefix, not both')
  const prefix = query.get('key') ?? query.get('prefix') ?? own
  const denied = grant === null ? null : keyProblem(grant, prefix)
  if (denied !== null) return denied
  const checked = prefix === '' && !isExact ? prefix : checkedKey(prefix)
  if (typeof checked !== 'string') return checked
  const { shards, gids } = cluster()
  if (gids.length === 0) return problem('no-group', 'no group has joined')
  if (shards > WATCH_SHARDS_MAX) {
    return problem('bad-request', `there are more than ${WATCH_SHARDS_MAX} shards: no watches`)
  }
  const given = exchange.header('last-event-id') || query.get('after') || START
  const after = positionsIn(given, shards)
  if (given !== START && after === null) {
    return problem('bad-request', 'after is to be the id of an event of this cluster')
  }
  return { prefix, isExact, after }
}

/** Of what is there behind that key, with values. Rejects where nobody tells in time. */
async function pageOf(
  options: KvRoutesOptions,
  { prefix, isExact = false }: Watched,
  after: ByteString,
): Promise<Page> {
  const range = rangeOf({ prefix, after, from: '', to: isExact ? `${prefix}\0` : '' })
  const own = isExact ? { shard: options.describe(prefix).shard } : {}
  const asked = { ...range, ...own, limit: LIST_KEYS_MAX, hasValues: true }
  const page = await readPage(options, asked, performance.now() + REQUEST_TIMEOUT_MS)
  if (isProblem(page)) throw new Error(page.detail)
  return page
}
