// Watches one key, or all keys with a prefix. Any node can serve a watch; when its stream breaks,
// the next node resumes from the last cursor.

import { isRecord } from '../../base/json.ts'
import { checkOptions, isFunction, isSignal, isText, TRACE_OPTIONS } from '../arguments.ts'
import { decodeKey, type ListSources, queryOf } from '../bulk/list.ts'
import { keyBytes } from '../calls/operation.ts'
import type { Exchange } from '../connection/connections.ts'
import type { ServerEvent } from '../connection/events.ts'
import { ShardglassError } from '../problem.ts'
import type { TraceOptions } from '../trace/context.ts'
import { Failover, throwIfFinal } from './failover.ts'

export type KeyWatchOptions = TraceOptions & {
  /** Watch the keys with this prefix. */
  readonly prefix?: string
  /** Watch this key instead of a prefix. */
  readonly key?: string
  /** Resumes an earlier watch. Pass the last `cursor` of its events that was not null. */
  readonly after?: string
  /**
   * Whether the watch begins with the existing keys. If false, only changes arrive. Default true.
   */
  readonly list?: boolean
  /**
   * Called once when changes stop arriving because a watched group or every node is unreachable.
   * The watch keeps retrying, and the next `current` event ends the stall. If this function throws,
   * the watch ends with that error.
   */
  readonly onStalled?: (detail: string) => void
  readonly signal?: AbortSignal
}

export type KeyEvent =
  /**
   * The watch starts over: discard what you know of the keys, because a full listing follows.
   * docs/develop/watches.md explains the values of `reason`.
   */
  | {
      readonly type: 'reset'
      readonly cursor: string
      readonly reason: string
      readonly detail: string
    }
  | {
      readonly type: 'put'
      readonly key: string
      readonly version: number
      readonly value: Buffer
      /** Where a later watch can resume. Null except on the last event of a batch. */
      readonly cursor: string | null
    }
  | {
      readonly type: 'delete'
      readonly key: string
      readonly version: number
      /** The key was deleted because its TTL ran out. */
      readonly isExpired: boolean
      readonly cursor: string | null
    }
  /** The watch has caught up. */
  | { readonly type: 'current'; readonly cursor: string }

type Stall = { readonly type: 'stalled'; readonly detail: string }

const OPTIONS = new Map([
  ['prefix', isText],
  ['key', isText],
  ['after', isText],
  ['list', (value: unknown) => (typeof value === 'boolean' ? null : 'true or false')],
  ['onStalled', isFunction],
  ['signal', isSignal],
  ...TRACE_OPTIONS,
])
/**
 * The longest path and query of a GET. A longer URL may not pass a proxy, so the cursor is then
 * sent as the body of a POST.
 */
const PATH_LENGTH_MAX = 4_000
/** The timeout for finding the nodes. It is longer than one attempt at a frozen shardmaster. */
const LOOKUP_MS = 4_000

export async function* watchKeys(
  options: KeyWatchOptions,
  sources: ListSources,
): AsyncGenerator<KeyEvent> {
  checkOptions(options, OPTIONS)
  if (options.key !== undefined) keyBytes(options.key)
  // Stalls go to `onStalled` and are never yielded, so that no program takes one for a change.
  let isStalled = false
  const watch = new KeyWatch(options, sources)
  for await (const batch of watch.batches()) {
    for (const event of batch) {
      if (watch.failover.isOver) return
      if (event.type === 'current') isStalled = false
      if (event.type !== 'stalled') yield event
      else if (!isStalled) {
        isStalled = true
        options.onStalled?.(event.detail)
      }
    }
  }
}

class KeyWatch {
  private readonly options: KeyWatchOptions
  private readonly sources: ListSources
  private readonly signal: AbortSignal
  readonly failover: Failover
  private after: string

  constructor(options: KeyWatchOptions, sources: ListSources) {
    this.options = options
    this.sources = sources
    this.signal = options.signal ?? new AbortController().signal
    this.failover = new Failover(sources.connections, this.signal)
    this.after = options.after ?? ''
  }

  async *batches(): AsyncGenerator<readonly (KeyEvent | Stall)[]> {
    const { failover, sources, signal } = this
    while (!failover.isOver) {
      let base: string | null = null
      let detail = 'the node ended the stream'
      try {
        const timeoutMs = failover.tries === 0 ? LOOKUP_MS : Math.max(LOOKUP_MS, sources.timeoutMs)
        base = failover.choose(await sources.nodes({ signal, timeoutMs }))
        if (base === null) detail = 'no group has joined'
        else yield* this.batchesFrom(base)
      } catch (error) {
        detail = this.explain(error, base)
      }
      if (failover.isOver) return
      if (failover.isStalled) {
        yield [{ type: 'stalled', detail: base === null ? detail : `${base}: ${detail}` }]
      }
      // Refresh the list of nodes, since this node may have left the cluster.
      sources.refresh()
      await failover.backOff(base)
    }
  }

  private async *batchesFrom(base: string): AsyncGenerator<readonly (KeyEvent | Stall)[]> {
    let stalls = 0
    for await (const event of this.failover.events(base, this.request())) {
      yield [...keyEventsOf(event)]
      this.after = event.id ?? this.after
      if (event.name === 'current' || event.name === 'keys') stalls = 0
      // The stall persists. Try another node: perhaps only this one is cut off from the group.
      if (event.name === 'stalled' && ++stalls > 1) return
    }
  }

  private request(): Exchange {
    const { prefix = '', key = '', list = true } = this.options
    const { after } = this
    const { headers } = this.sources
    const query = { prefix, key, list: list ? '' : 'false' }
    const path = `/v1/watch?${queryOf({ ...query, after })}`
    if (path.length <= PATH_LENGTH_MAX) return { method: 'GET', path, headers }
    const typed = { ...headers, 'content-type': 'text/plain' }
    return { method: 'POST', path: `/v1/watch?${queryOf(query)}`, headers: typed, body: after }
  }

  /** Describes why an attempt failed. Throws if a retry is pointless. */
  private explain(error: unknown, base: string | null): string {
    if (this.sources.isPartial !== true) this.failover.throwIfUntrusted(error, base)
    if (!(error instanceof ShardglassError))
      return error instanceof Error ? error.message : String(error)
    throwIfFinal(error)
    return error.message
  }
}

function* keyEventsOf({ name, id, data }: ServerEvent): Generator<KeyEvent | Stall> {
  const found: unknown = JSON.parse(data)
  if (!isRecord(found)) return
  const detail = String(found.detail ?? 'the node gave no reason')
  if (name === 'stalled') yield { type: name, detail }
  if (name === 'current' && id !== null) yield { type: name, cursor: id }
  if (name === 'reset' && id !== null) {
    yield { type: name, cursor: id, reason: String(found.reason ?? 'unknown'), detail }
  }
  const list = found.keys ?? found.changes
  if (!Array.isArray(list)) return
  for (const [index, one] of list.entries()) {
    const cursor = index === list.length - 1 ? id : null
    const entry = decodeKey(one)
    if (entry === null) throw new Error('the node sent an invalid event')
    const { key, version, value } = entry
    if (isRecord(one) && one.deleted === true) {
      yield { type: 'delete', key, version, isExpired: one.expired === true, cursor }
    } else yield { type: 'put', key, version, value: value ?? Buffer.alloc(0), cursor }
  }
}
