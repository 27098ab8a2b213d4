// What a watching client is told: first all keys that are there, page by page, and then each change, once. It comes
// back with the place that it was told last, and goes on from there, at any node.

import type { ByteString } from '../../base/bytes.ts'
import { HEARTBEAT_COMMENT_MS } from '../gate/bounds.ts'
import type { Page } from '../routes/key-pages.ts'
import type { ClusterFeed, Positions } from './cluster-feed.ts'
import { cursorOf, START } from './cursor.ts'
import { Follower, Lost } from './follower.ts'
import { shown, type Told, toldOf } from './told.ts'

export type WatchSources = {
  readonly feed: ClusterFeed
  /** Keys behind that one, with their values; '': from the first on. Rejects where nobody tells. */
  readonly page: (after: ByteString) => Promise<Page>
  readonly shardOf: (key: ByteString) => number
  readonly heartbeatMs?: number
  readonly cutOffMs?: number
}

export type Watched = {
  readonly prefix: ByteString
  /** The prefix is the one key that is meant. */
  readonly isExact?: boolean
  /** Null: from what is there on. */
  readonly after: Positions | null
}

/** Server-sent events, until the signal is aborted. */
export async function* keyEvents(
  sources: WatchSources,
  { prefix, isExact, after }: Watched,
  signal: AbortSignal,
): AsyncGenerator<string> {
  // At once, so that the client and what is between know that the stream is open.
  yield 'retry: 1000\n: changes\n\n'
  let from = after
  while (!signal.aborted) {
    const follower = new Follower(sources.feed, prefix, isExact)
    try {
      await follower.begin(signal)
      if (from === null) yield* present(sources, follower)
      else yield* missed(sources, follower, from, signal)
      return yield* coming(sources, follower, signal)
    } catch (error) {
      if (signal.aborted) return
      if (!(error instanceof Lost)) throw error
      from = null
    } finally {
      follower.end()
    }
  }
}

/** All that is there. A change of a key that was told already is told, one of a later key will be in its page. */
async function* present(sources: WatchSources, follower: Follower): AsyncGenerator<string> {
  // With a place, or a browser would come back with its last one from before, and miss what is not told again.
  yield eventOf('reset', {}, START)
  /** Keys of the last pages whose changes may still come: key → version. */
  const told = new Map<ByteString, number>()
  let last: ByteString | null = ''
  while (last !== null) {
    const { entries, next }: Page = await sources.page(last)
    for (const { key, version } of entries) told.set(key, version)
    if (entries.length > 0) yield eventOf('keys', { keys: entries.map(shown) })
    last = next
    const own = follower.take().filter(({ key, version }) => {
      return (next === null || key <= next) && (told.get(key) ?? 0) < version
    })
    const { positions } = follower.place
    if (own.length > 0) yield changesOf(own)
    for (const [key, version] of told) {
      if ((positions[sources.shardOf(key)] ?? 0) >= version) told.delete(key)
    }
  }
  yield* late(sources, follower, told)
  yield eventOf('current', {}, follower.place.cursor)
}

/** Pages may know more than the feed does yet: what comes of it is no news. */
async function* late(
  { shardOf }: WatchSources,
  follower: Follower,
  told: Map<ByteString, number>,
): AsyncGenerator<string> {
  const isBehind = () =>
    [...told].some(([key, version]) => (follower.place.positions[shardOf(key)] ?? 0) < version)
  const deadline = performance.now() + LATE_MS
  while (isBehind() && performance.now() < deadline) {
    await follower.rest(LATE_MS / 100)
    const own = follower.take().filter(({ key, version }) => (told.get(key) ?? 0) < version)
    if (own.length > 0) yield changesOf(own)
  }
}

const LATE_MS = 5_000
/** A node that hears no group for so long ends its streams: their clients would believe that nothing changes. */
const CUT_OFF_MS = 10_000

/** From where the client was to where the feed was when this stream joined it. */
async function* missed(
  { feed }: WatchSources,
  follower: Follower,
  from: Positions,
  signal: AbortSignal,
): AsyncGenerator<string> {
  const batch = await feed.between(from, follower.place.positions, signal)
  if (batch === null) throw new Lost('changes are forgotten')
  const changes = batch.changes.filter(({ key }) => follower.concerns(key)).map(toldOf)
  if (changes.length > 0) yield changesOf(changes, cursorOf(batch.positions))
  follower.skipTo(batch.positions)
}

async function* coming(
  { feed, heartbeatMs = HEARTBEAT_COMMENT_MS, cutOffMs = CUT_OFF_MS }: WatchSources,
  follower: Follower,
  signal: AbortSignal,
): AsyncGenerator<string> {
  while (!signal.aborted) {
    await follower.rest(heartbeatMs)
    if (signal.aborted || feed.silentMs > cutOffMs) return
    const changes = follower.take()
    // Without any it keeps the client's place fresh: what is far behind is forgotten.
    if (changes.length === 0) yield eventOf('current', {}, follower.place.cursor)
    else {
      yield changesOf(changes, follower.place.cursor)
      if (!signal.aborted) await follower.gather()
    }
  }
}

function eventOf(name: string, data: object | string, cursor: string | null = null): string {
  const id = cursor === null ? '' : `id: ${cursor}\n`
  return `${id}event: ${name}\ndata: ${typeof data === 'string' ? data : JSON.stringify(data)}\n\n`
}

function changesOf(changes: readonly Told[], cursor: string | null = null): string {
  return eventOf('changes', `{"changes":[${changes.map(({ text }) => text).join()}]}`, cursor)
}
