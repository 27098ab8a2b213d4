// Parses the parameters of the archive's queries. Anything that cannot be parsed is rejected.

import type { ByteString } from '../../server/base/bytes.ts'
import { isProblem, type Problem, problem } from '../../server/http/gate/problem.ts'
import type { Query } from '../../server/http/gate/target.ts'
import { RETENTION_CLASSES } from '../../server/telemetry/otlp/archive-responses.ts'
import { parseCursor } from './cursor.ts'
import type { ArchiveQuery } from './query.ts'
import type { Page } from './search.ts'
import type { Filter } from './segment-reader.ts'
import { endOf, TIME_FORMS, timeOf } from './times.ts'

const LIMIT_DEFAULT = 100
/** The largest page size. */
export const LIMIT_MAX = 1_000

const NAME = /^[\w.:/ {}-]{1,128}$/

export type Listing = { readonly filter: Filter; readonly page: Page }

/**
 * Parses the filter and paging parameters of any list route. Each route accepts a subset of them.
 */
export function listingOf(query: Query, nowMs: number): Listing | Problem {
  const times = interval(query, nowMs)
  if (isProblem(times)) return times
  const numbers = wholeNumbers(query, ['gid', 'shard', 'config', 'minMicros', 'limit'])
  if (isProblem(numbers)) return numbers
  const texts = names(query, ['name', 'outcome', 'origin'])
  if (isProblem(texts)) return texts
  const order = query.get('order') ?? 'newest'
  if (order !== 'newest' && order !== 'slowest') {
    return problem('bad-request', 'order must be newest or slowest')
  }
  const { limit = LIMIT_DEFAULT, gid, shard, config, minMicros } = numbers
  if (limit < 1 || limit > LIMIT_MAX) {
    return problem('bad-request', `limit must be 1 to ${LIMIT_MAX}`)
  }
  const cursor = query.get('before')
  const before = cursor === undefined ? null : parseCursor(cursor)
  if (cursor !== undefined && before === null) {
    return problem('bad-request', 'before must be the next cursor of a previous response')
  }
  const { name, outcome, origin } = texts
  const rest = { gid, shard, config, minMicros, outcome, origin }
  const filter = { ...times, ...rest, names: name === undefined ? undefined : [name] }
  return { filter, page: { order, limit, before } }
}

export function slowRequestsOf(query: Query, nowMs: number): ArchiveQuery | Problem {
  const listing = listingOf(query, nowMs)
  if (isProblem(listing)) return listing
  const [only, keyHash] = [query.get('only'), query.get('keyHash')]
  if (only !== undefined && only !== 'slow' && only !== 'failed') {
    return problem('bad-request', 'only must be slow or failed')
  }
  if (keyHash !== undefined && !/^[0-9a-f]{16}$/.test(keyHash)) {
    return problem('bad-request', 'keyHash must be 16 lower-case hex digits')
  }
  return { type: 'slowRequests', ...listing, only, keyHash, tokenName: query.get('tokenName') }
}

export function scanOf(query: Query, nowMs: number): ArchiveQuery | Problem {
  const listing = listingOf(query, nowMs)
  if (isProblem(listing)) return listing
  const [name, reverse = 'false'] = [query.get('class'), query.get('reverse')]
  const classes = RETENTION_CLASSES.filter(known => name === undefined || known === name)
  if (classes.length === 0) {
    return problem('bad-request', `class must be one of ${RETENTION_CLASSES.join(', ')}`)
  }
  if (reverse !== 'true' && reverse !== 'false') {
    return problem('bad-request', 'reverse must be true or false')
  }
  const { limit, before: after } = listing.page
  const fromMicros = Math.max(0, Math.floor(listing.filter.fromMicros))
  const toMicros = Math.min(MICROS_MAX, Math.max(0, Math.floor(listing.filter.toMicros)))
  if (fromMicros > toMicros) return problem('bad-request', 'the interval ends before it starts')
  const filter = { ...listing.filter, fromMicros, toMicros, classes }
  return { type: 'scan', filter, limit, after, isReverse: reverse === 'true' }
}

/** Parses the two numbers that follow `prefix` in a path, such as `1/4711`. */
export function twoNumbers(path: string, prefix: string): readonly [number, number] | Problem {
  const match = /^(\d{1,16})\/(\d{1,16})$/.exec(path.slice(prefix.length))
  const [one, two] = [Number(match?.[1]), Number(match?.[2])]
  if (Number.isSafeInteger(one) && Number.isSafeInteger(two)) return [one, two]
  return problem('bad-request', 'the path must end in two whole numbers')
}

/** Parses the trace id (32 hex digits) that follows `prefix` in a path. */
export function traceIdOf(path: string, prefix: string): string | Problem {
  // The router also matches the path without its last segment.
  if (!path.startsWith(prefix)) return problem('not-found', 'there is no such resource')
  const id = path.slice(prefix.length).toLowerCase()
  return /^[0-9a-f]{32}$/.test(id) ? id : problem('bad-request', 'a trace id has 32 hex digits')
}

type Interval = Pick<Filter, 'fromMicros' | 'toMicros'>

function interval(query: Query, nowMs: number): Interval | Problem {
  const [from, to] = [textOf(query.get('from')), textOf(query.get('to'))]
  const fromMicros = from === null ? 0 : timeOf(from, nowMs * 1e3)
  // No upper bound by default, because the clocks of nodes may be ahead.
  const toMicros = to === null ? MICROS_MAX : endOf(to, fromMicros ?? 0, nowMs * 1e3)
  if (fromMicros === null || toMicros === null) {
    return problem('bad-request', `from and to must be ${TIME_FORMS}`)
  }
  // An end given in milliseconds includes that whole millisecond.
  return { fromMicros, toMicros: toMicros % 1e3 === 0 ? toMicros + 999 : toMicros }
}

const MICROS_MAX = Number.MAX_SAFE_INTEGER

/** Query values arrive as bytes; decode them as UTF-8, so that a unit such as µs is recognized. */
function textOf(bytes: ByteString | undefined): string | null {
  return bytes === undefined ? null : Buffer.from(bytes, 'latin1').toString('utf8')
}

function wholeNumbers<Name extends string>(
  query: Query,
  wanted: readonly Name[],
): { readonly [key in Name]?: number } | Problem {
  const found: { [key in Name]?: number } = {}
  for (const name of wanted) {
    const text = query.get(name)
    if (text === undefined) continue
    const number = Number(text)
    if (!/^\d{1,16}$/.test(text) || !Number.isSafeInteger(number)) {
      return problem('bad-request', `${name} must be a whole number`)
    }
    found[name] = number
  }
  return found
}

function names<Name extends string>(
  query: Query,
  wanted: readonly Name[],
): { readonly [key in Name]?: string } | Problem {
  const found: { [key in Name]?: string } = {}
  for (const name of wanted) {
    const text = query.get(name)
    if (text === undefined) continue
    if (!NAME.test(text)) return problem('bad-request', `${name} is not a valid value for a span`)
    found[name] = text
  }
  return found
}
