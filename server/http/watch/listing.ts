// Sends the existing keys at the start of a watch. Each page is merged with the changes that
// arrived while it was read. After every event the client therefore has all keys up to some key, as
// of one version vector (a version for each shard). That key and vector form the cursor, so a
// listing can resume at any node. For the same reason, the unsent rest of a page can be dropped and
// read again if a slow client would keep it in memory.

import type { ByteString } from '../../base/bytes.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import type { Page } from '../routes/key-pages.ts'
import { type EncodedChange, encodeChange, type WatchOutput } from './event-text.ts'
import type { Permits } from './permits.ts'
import { CHECK_MS, sleep } from './sources.ts'
import type { Subscription } from './subscription.ts'

export type ListingSources = {
  /** Reads the keys and values after `after` ('': from the start), or returns an error text. */
  readonly page: (after: ByteString) => Promise<Page | string>
  readonly shardOf: (key: ByteString) => number
  /** One permit is held for each page in memory. */
  readonly permits: Permits
}

/**
 * Builds the cursor for a fixed vector and the last listed key. Null if the format cannot express
 * it.
 */
export type CursorAt = (listedTo: ByteString | null) => string

/**
 * An event (or ''), and the last key listed so far (null: the listing is complete).
 */
type Unsent = { readonly output: WatchOutput; readonly lastKey: ByteString | null }

/** An entry of a page, or a newer change of the same key. */
type Entry = Change | EncodedChange

/** The size limits of one event, in bytes and in keys. The key that reaches one is the last. */
const EVENT_BYTES = 32 * 1024
const EVENT_KEYS = 100
/** How long a client may hold a page while other watches wait for a permit. */
const HOLD_MS = 100
/** A page is read again if the feed has not reached its versions within this time. */
const CATCH_UP_MS_MAX = 5_000

export class Listing {
  /** Why the last page could not be read. */
  problem: string | null = null
  private readonly sources: ListingSources
  private readonly subscription: Subscription
  private readonly cursorNow: () => CursorAt
  /**
   * The unsent events of the current page. Their texts are built lazily, because texts that wait
   * here would be promoted to the garbage collector's old generation.
   */
  private unsent: (() => Unsent)[] = []

  constructor(sources: ListingSources, subscription: Subscription, cursorNow: () => CursorAt) {
    this.sources = sources
    this.subscription = subscription
    this.cursorNow = cursorNow
  }

  /**
   * Yields events with the keys after `subscription.lastKey`, and with the changes of keys that
   * were already listed. Throws Lost if the watch must start over.
   */
  async *events(signal: AbortSignal): AsyncGenerator<WatchOutput> {
    const { subscription } = this
    while (subscription.lastKey !== null) {
      await subscription.until(() => subscription.isLive || subscription.hasChanges)
      const after = subscription.lastKey
      if (subscription.isLive) yield* this.pageEvents(after, signal)
      else yield this.changesUpTo(after, subscription.take())
      if (this.problem !== null) await sleep(CHECK_MS)
    }
  }

  private async *pageEvents(after: ByteString, signal: AbortSignal): AsyncGenerator<WatchOutput> {
    const { permits } = this.sources
    const release = await permits.acquire(signal)
    if (release === null) throw signal.reason
    let lastKey: ByteString | null = after
    let timer: NodeJS.Timeout | undefined
    try {
      // Until the end of the page is known, any change may belong to the page.
      this.subscription.limitTo(null)
      await this.load(after)
      timer = setInterval(() => {
        if (!permits.isContended) return
        this.unsent = []
        release()
      }, HOLD_MS)
      for (let next = this.unsent.shift()?.(); next !== undefined; next = this.unsent.shift()?.()) {
        lastKey = next.lastKey
        yield next.output
      }
    } finally {
      this.subscription.limitTo(lastKey)
      clearInterval(timer)
      release()
    }
  }

  private async load(after: ByteString): Promise<void> {
    const { subscription, sources } = this
    const page = await sources.page(after)
    this.problem = typeof page === 'string' ? page : null
    if (typeof page === 'string') return
    const listed = page.entries.map(entry => ({ ...entry, shard: sources.shardOf(entry.key) }))
    // Wait until the subscription has reached the page's versions. An earlier cursor would deliver
    // some of them a second time.
    const isCaughtUp = () =>
      listed.every(({ shard, version }) => subscription.versionOf(shard) >= version)
    const deadline = performance.now() + CATCH_UP_MS_MAX
    await subscription.until(() => isCaughtUp() || performance.now() > deadline)
    if (!isCaughtUp()) return
    const { next } = page
    const changes = subscription.take()
    subscription.limitTo(next)
    const within = changes.filter(({ key }) => key > after && (next === null || key <= next))
    const cursorAt = this.cursorNow()
    const earlier = this.changesUpTo(after, changes)
    this.unsent = [
      () => ({ output: earlier, lastKey: after }),
      ...slices(merged(listed, within)).map(keys => () => keysEvent(keys, cursorAt)),
      () => ({ output: '', lastKey: next }),
    ]
  }

  /** Returns a `changes` event for the keys up to `lastKey`, or '' if none changed. */
  private changesUpTo(lastKey: ByteString, taken: readonly EncodedChange[]): WatchOutput {
    const changes = taken.filter(({ key }) => key <= lastKey)
    if (changes.length === 0) return ''
    return [{ name: 'changes', changes, cursor: this.cursorNow()(lastKey) }]
  }
}

function keysEvent(keys: readonly Entry[], cursorAt: CursorAt): Unsent {
  const lastKey = keys.at(-1)?.key ?? ''
  const changes = keys.map(entry => ('text' in entry ? entry : encodeChange(entry)))
  return { output: [{ name: 'keys', changes, cursor: cursorAt(lastKey) }], lastKey }
}

/** The newest version of each key that exists, in the order of the keys. */
function merged(listed: readonly Entry[], changes: readonly EncodedChange[]): readonly Entry[] {
  if (changes.length === 0) return listed
  const newest = new Map(listed.map(entry => [entry.key, entry]))
  for (const change of changes) {
    if (change.version > (newest.get(change.key)?.version ?? 0)) newest.set(change.key, change)
  }
  const present = [...newest.values()].filter(entry => !('text' in entry && entry.isDeleted))
  return present.sort((one, other) => (one.key < other.key ? -1 : 1))
}

function slices(keys: readonly Entry[]): readonly (readonly Entry[])[] {
  const all: Entry[][] = []
  let slice: Entry[] = []
  let bytes = 0
  for (const entry of keys) {
    if (slice.length === 0) all.push(slice)
    slice.push(entry)
    bytes += 'text' in entry ? entry.bytes : entry.key.length + (entry.value?.length ?? 0)
    if (bytes < EVENT_BYTES && slice.length < EVENT_KEYS) continue
    slice = []
    bytes = 0
  }
  return all
}
