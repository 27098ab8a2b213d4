// Lists and counts the keys of the whole cluster in byte order, page by page. Any node of a group
// can assemble a page from all groups.

import { isRecord, jsonOf } from '../../base/json.ts'
import { anyText } from '../../base/lenient-schema.ts'
import { RETRY_AFTER_MS_MAX, SNAPSHOT_KEYS_MAX } from '../../base/limits.ts'
import { described, nullable, object, uint, type ValueOf } from '../../base/schema.ts'
import { CALL_OPTIONS, checkOptions, isCount, isText } from '../arguments.ts'
import { type Attempt, abortedRead, type CallOptions, CallTime, untilDone } from '../calls/retry.ts'
import { timeHeaders } from '../calls/time-headers.ts'
import { type Answer, type Connections, failure } from '../connection/connections.ts'
import { errorOf, noGroup, notUnderstood, readProblem } from '../problem.ts'
import type { NodesOptions } from '../routing/router.ts'
import { decodeOrNull } from '../shardmaster/config-decode.ts'

export type ListOptions = CallOptions & {
  /** Only keys with this prefix. */
  readonly prefix?: string
  /** Inclusive lower bound. */
  readonly from?: string
  /** Exclusive upper bound. */
  readonly to?: string
  /** Only what is listed after this key or folder. Pass the last one received to resume. */
  readonly after?: string
  /** List from the highest key down. */
  readonly reverse?: boolean
  /**
   * List keys that contain this text after the prefix as folders: one entry for all keys that are
   * equal up to the delimiter.
   */
  readonly delimiter?: string
  /**
   * `snapshot` reads the whole range at one instant. It fails with `too-large` beyond 10,000 keys
   * or 8 MiB. By default each key is read at its own moment.
   */
  readonly consistency?: 'linearizable' | 'snapshot'
  /** Only keys of this shard. */
  readonly shard?: number
  /** The maximum number of keys. */
  readonly limit?: number
  /** Whether to fetch the values too. Default false. */
  readonly values?: boolean
  /** Skip shards whose data was lost in a disaster. Otherwise the call fails with `shard-lost`. */
  readonly skipLost?: boolean
}

export type CountOptions = Omit<ListOptions, 'limit'>

/** `value` is null unless the option `values` was set. */
export type ListedKey = {
  readonly key: string
  readonly version: number
  readonly value: Buffer | null
  /** Remaining TTL; null if the key does not expire. */
  readonly ttlMs: number | null
  /** Set on a folder. Its `key` ends with the delimiter, its version is 0, and it has no value. */
  readonly isFolder?: true
}

/** `next` is the key after which the next page starts, or null at the end. */
export type Page = { readonly keys: readonly ListedKey[]; readonly next: string | null }

/** The nodes, connections and headers that lists and watches use. */
export type ListSources = {
  readonly connections: Connections
  readonly headers: Readonly<Record<string, string>>
  readonly timeoutMs: number
  /** The nodes besides one of `nodes`, if that returns only the next node to try. */
  others?(base: string): readonly string[]
  /**
   * Set if `nodes` returns only the next node to try, so that other nodes may remain after a
   * failure.
   */
  readonly isPartial?: true
  /** The base URLs of the nodes, as currently known. */
  nodes(options: NodesOptions): Promise<readonly string[]>
  /** Called after a node has failed, since its group may have left. */
  refresh(): void
}

const PAGE_KEYS = 1_000
const RETRIED = new Set([408, 421, 429, 500, 502, 503, 504])
const NO_GROUP = noGroup('no group has joined')
const isFlag = (value: unknown) => (typeof value === 'boolean' ? null : 'true or false')
const isConsistency = (value: unknown) =>
  value === 'linearizable' || value === 'snapshot' ? null : "'linearizable' or 'snapshot'"
const COUNT_OPTIONS = new Map([
  ...CALL_OPTIONS,
  ['prefix', isText],
  ['from', isText],
  ['to', isText],
  ['after', isText],
  ['reverse', isFlag],
  ['delimiter', isText],
  ['shard', isCount],
  ['values', isFlag],
  ['consistency', isConsistency],
  ['skipLost', isFlag],
])
const LIST_OPTIONS = new Map([...COUNT_OPTIONS, ['limit', isCount]])

/** Yields the selected keys, fetching one page at a time. `options.timeoutMs` applies per page. */
export async function* listKeys(
  options: ListOptions,
  sources: ListSources,
): AsyncGenerator<ListedKey> {
  checkOptions(options, LIST_OPTIONS)
  const { signal } = options
  let { after = '', limit: left = Number.POSITIVE_INFINITY } = options
  while (left > 0) {
    const limit = Math.min(left, options.consistency === 'snapshot' ? SNAPSHOT_KEYS_MAX : PAGE_KEYS)
    const page = await listPage({ ...options, after, limit }, sources)
    for (const key of page.keys) {
      if (signal?.aborted === true) throw abortedRead()
      yield key
    }
    if (page.next === null) return
    after = page.next
    left -= page.keys.length
  }
}

/** Reads the first page of the selected keys. */
export function listPage(options: ListOptions, sources: ListSources): Promise<Page> {
  const { after = '', limit = PAGE_KEYS, values = false, shard } = options
  const path = pagePath({ ...selectionOf(options, after), limit, values })
  const time = new CallTime(options.timeoutMs ?? sources.timeoutMs, options.signal)
  return fetchPage({ path, shard }, sources, time, decodePage)
}

export const counted = object({
  count: uint,
  next: described(nullable(anyText), 'pass as after= to count the rest; null: complete'),
})
type Counted = ValueOf<typeof counted>

/** Counts without transferring the keys. `options.timeoutMs` applies to each request. */
export async function countKeys(options: CountOptions, sources: ListSources): Promise<number> {
  checkOptions(options, COUNT_OPTIONS)
  const { timeoutMs = sources.timeoutMs, signal } = options
  let count = 0
  let { after = '' } = options
  for (;;) {
    const path = pagePath({ ...selectionOf(options, after), count: true })
    const part = await fetchPage(
      { path, shard: options.shard },
      sources,
      new CallTime(timeoutMs, signal),
      decodeCount,
    )
    count += part.count
    if (part.next === null) return count
    after = part.next
  }
}

/** The parameters that a list and a count share. */
function selectionOf(options: CountOptions, after: string): Parameters<typeof pagePath>[0] {
  const { prefix = '', from = '', to = '', shard = '', delimiter = '' } = options
  const { skipLost = false, reverse = false } = options
  const consistency = options.consistency === 'snapshot' ? 'snapshot' : ''
  return { prefix, from, to, after, shard, delimiter, skipLost, reverse, consistency }
}

/** The path and query of a page. Parameters that are '' are omitted. */
export function pagePath({
  skipLost = false,
  reverse = false,
  ...parameters
}: {
  readonly prefix: string
  readonly from?: string
  readonly to?: string
  readonly after: string
  readonly shard?: number | ''
  readonly limit?: number
  readonly values?: boolean
  readonly count?: true
  readonly consistency?: 'snapshot' | ''
  readonly reverse?: boolean
  readonly delimiter?: string
  readonly skipLost?: boolean
}): string {
  const flags = { ...(skipLost && { skipLost }), ...(reverse && { reverse }) }
  return `/v1/keys?${queryOf({ ...parameters, ...flags })}`
}

/** Builds a query string. URLSearchParams would encode a space as +, which nodes reject. */
export function queryOf(parameters: Readonly<Record<string, string | number | boolean>>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== '')
  return given.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&')
}

/**
 * The index of the node that a new request tries first: the one after the last node that failed.
 * Each request advances its own copy of the index, so concurrent requests skip no node.
 */
let firstTurn = 0

type PageCall = {
  readonly path: string
  readonly shard: number | undefined
  /** The request takes seconds, and is too costly to be copied or to be given up at a rejection. */
  readonly isLong?: boolean
}

/** Gets a path from any node, and tries the next one after a failure. */
export function fetchPage<T>(
  { path, shard, isLong = false }: PageCall,
  sources: ListSources,
  time: CallTime,
  decode: (json: unknown) => T | null,
): Promise<T> {
  const { connections, headers } = sources
  let turn = firstTurn
  return untilDone(time, async (): Promise<Attempt<T>> => {
    const nodes = await sources.nodes({ ...time.remaining(), shard })
    const timeoutMs = Math.max(1, time.leftMs())
    const base = nodes[turn % nodes.length]
    if (base === undefined) {
      sources.refresh()
      return { type: 'again', error: NO_GROUP }
    }
    const own = { ...headers, ...timeHeaders(timeoutMs, isLong ? timeoutMs : undefined) }
    const request = { method: 'GET', path, headers: own } as const
    const others = () => sources.others?.(base) ?? nodes.filter(other => other !== base)
    const evidence = { others, ...(!isLong && { copy: () => request, copyTo: () => others()[0] }) }
    const limits = { timeoutMs, evidence, signal: time.signal }
    const answer = await connections.exchange(base, request, limits)
    const step = interpret(answer, base, decode)
    if (step.type !== 'again') return step
    turn += 1
    firstTurn = turn
    sources.refresh()
    return step
  })
}

function interpret<T>(
  answer: Answer,
  base: string,
  decode: (json: unknown) => T | null,
): Attempt<T> {
  if (answer.type === 'failed') {
    const error = failure(answer, false, base)
    return { type: answer.reason === 'aborted' ? 'failed' : 'again', error }
  }
  const { status, body } = answer
  if (status !== 200) {
    const problem = readProblem(status, body)
    const error = errorOf(problem, status, false)
    // After a 404, the address may have passed to another kind of process.
    if (!RETRIED.has(status) && status !== 404) return { type: 'failed', error }
    const waitMs = status === 429 ? RETRY_AFTER_MS_MAX : (problem.retryAfterMs ?? 0)
    return { type: 'again', error, waitMs }
  }
  const value = decode(jsonOf(body))
  if (value !== null) return { type: 'done', value }
  return { type: 'failed', error: notUnderstood(base, status, false) }
}

function decodeCount(json: unknown): Counted | null {
  return decodeOrNull(counted, json)
}

/** Decodes a page of keys; null if the body is malformed. */
export function decodePage(part: unknown): Page | null {
  if (!isRecord(part) || !Array.isArray(part.keys)) return null
  const { next } = part
  if (next !== null && typeof next !== 'string') return null
  const keys: ListedKey[] = []
  for (const one of part.keys) {
    const key = decodeKey(one)
    if (key === null) return null
    keys.push(key)
  }
  return { keys, next }
}

/** Decodes one listed key; null if the entry is malformed. */
export function decodeKey(one: unknown): ListedKey | null {
  if (!isRecord(one) || typeof one.key !== 'string' || isCount(one.version) !== null) return null
  const ttlMs = typeof one.ttl === 'number' ? one.ttl * 1000 : null
  const key = { key: one.key, version: Number(one.version), value: decodeValue(one.value), ttlMs }
  return one.isFolder === true ? { ...key, isFolder: true } : key
}

export function decodeValue(value: unknown): Buffer | null {
  if (typeof value === 'string') return Buffer.from(value, 'utf8')
  return isRecord(value) ? Buffer.from(String(value.base64), 'base64') : null
}
