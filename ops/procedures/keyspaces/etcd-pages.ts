// Reads a range of an etcd's keys in pages. For each page etcd counts the whole rest of the range, so
// plain paging takes quadratic time. A range with many pages left is therefore cut in two.

import type { ByteString } from '../../../server/base/bytes.ts'
import { KEYSPACE_KEY_BYTES_MAX } from '../../../server/base/limits.ts'
import type { KeyValue, RangeResponse } from '../../../server/etcd/wire/messages.ts'
import { type LoadedKey, spanOfPrefix } from '../../../server/shardkv/keyspaces/calls.ts'
import type { Pages } from './differences.ts'

export type PageRequest = {
  readonly key: ByteString
  readonly range_end: ByteString
  readonly limit: number
}
/** Resolves to null if the response would be too large. */
export type ReadPage = (request: PageRequest) => Promise<Omit<RangeResponse, 'header'> | null>

/** A range that ends at `end`, and the first key that was read of it. */
type Part = { readonly end: ByteString; first: ByteString | null }

/** As a key the least one, and as an end none. */
export const ALL = '\0'
const PAGE_BYTES = 1024 * 1024
const LIMIT_MAX = 2_000
/** The size of the values is unknown at first. */
const LIMIT_FIRST = 8
/** Counting this many keys costs etcd about as much as the further call that a cut adds. */
const REST_MAX = 10_000

export function rangeOf(prefix: ByteString): Omit<PageRequest, 'limit'> {
  const { from, to } = spanOfPrefix(prefix)
  return { key: from || ALL, range_end: to || ALL }
}

export async function* pagesOf(read: ReadPage, prefix: ByteString = ''): Pages {
  const range = rangeOf(prefix)
  const parts: Part[] = [{ end: range.range_end, first: null }]
  let from = range.key
  let limit = LIMIT_FIRST
  for (let part = parts.at(-1); part !== undefined; part = parts.at(-1)) {
    const page = await read({ key: from, range_end: part.end, limit })
    if (page === null) {
      limit = Math.ceil(limit / 16)
      continue
    }
    const { kvs, more, count } = page
    yield kvs.map(loadedKeyOf)
    const first = kvs[0]?.key ?? from
    const last = kvs.at(-1)?.key ?? from
    for (const open of parts) open.first ??= kvs[0]?.key ?? null
    if (kvs.length > 0) limit = nextLimit(kvs, limit)
    from = more ? `${last}\0` : part.end
    if (!more) parts.pop()
    const end = more && count > REST_MAX ? cutOf(part.first ?? first, last, part.end) : null
    if (end !== null) parts.push({ end, first })
  }
}

export function loadedKeyOf(kv: KeyValue): LoadedKey {
  const { key, value, version, lease } = kv
  return {
    key,
    value,
    createRevision: kv.create_revision,
    modRevision: kv.mod_revision,
    version,
    lease,
  }
}

function nextLimit(kvs: readonly KeyValue[], limit: number): number {
  const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
  return Math.min(LIMIT_MAX, 2 * limit, Math.ceil((PAGE_BYTES * kvs.length) / bytes))
}

/**
 * A key between `last` and `end`; null if there is none. Keys share long prefixes, so the middle
 * would seldom divide them. Taken as numbers, the step from `last` is the geometric mean of what
 * has been read and what is left, which finds the scale of the keys in a few cuts.
 */
function cutOf(first: ByteString, last: ByteString, end: ByteString): ByteString | null {
  const at = numberOf(last)
  const left = (end === ALL ? 1n << BigInt(8 * KEYSPACE_KEY_BYTES_MAX) : numberOf(end)) - at
  const mean = 1n << BigInt((bitsOf(at - numberOf(first)) + bitsOf(left)) >> 1)
  const step = mean < left / 2n ? mean : left / 2n
  if (step === 0n) return null
  const digits = (at + step).toString(16).padStart(2 * KEYSPACE_KEY_BYTES_MAX, '0')
  return Buffer.from(digits, 'hex').toString('latin1').replace(/\0+$/, '')
}

function numberOf(key: ByteString): bigint {
  const padded = key.padEnd(KEYSPACE_KEY_BYTES_MAX, '\0').slice(0, KEYSPACE_KEY_BYTES_MAX)
  return BigInt(`0x${Buffer.from(padded, 'latin1').toString('hex')}`)
}

function bitsOf(number: bigint): number {
  return number.toString(2).length
}
