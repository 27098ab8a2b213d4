// A model of etcd's KV service: what a request does to a set of keys, and its response. It shares no
// code with the product.

import type { KeyValue } from '../../../server/etcd/wire/messages.ts'

export type Keys = ReadonlyMap<string, KeyValue>
/** One of the fields of a transaction's operation, or `revoke` with a lease. */
export type Request = Readonly<Record<string, unknown>>
type Bounded = { readonly key: string; readonly range_end: string }

/** `changes` are the keys as written. A deletion has only a key and a revision. */
export type Effect = { readonly changes: readonly KeyValue[]; readonly response: unknown }

const COMPARED = ['version', 'create_revision', 'mod_revision', 'value', 'lease']
const DESCEND = 2

export function effectOf(request: Request, before: Keys, revision: number): Effect {
  const keys = new Map(before)
  const changes: KeyValue[] = []
  const write = change => {
    changes.push({ ...change, mod_revision: revision })
    apply(keys, changes.slice(-1))
  }
  const remove = (found: readonly KeyValue[]) => {
    for (const { key } of found) write({ key })
  }
  const put = ({ key, value, lease, prev_kv: wantsPrevious }) => {
    const old = keys.get(key)
    const version = (old?.version ?? 0) + 1
    write({ key, value, lease, version, create_revision: old?.create_revision ?? revision })
    return { prev_kv: wantsPrevious && old }
  }
  const deleteRange = range => {
    const found = within(keys, range)
    remove(found)
    return { deleted: found.length, prev_kvs: range.prev_kv && found }
  }
  const txn = ({ compare, success, failure }) => {
    const succeeded = compare.every(one => holds(one, before))
    return { succeeded, responses: (succeeded ? success : failure).map(run) }
  }
  const run = op => {
    if (op.request_put) return { response_put: put(op.request_put) }
    if (op.request_range) return { response_range: rangeOf(op.request_range, keys) }
    if (op.request_txn) return { response_txn: txn(op.request_txn) }
    if (op.request_delete_range)
      return { response_delete_range: deleteRange(op.request_delete_range) }
    remove(within(keys, { key: '', range_end: '\0' }).filter(({ lease }) => lease === op.revoke))
    return { revoked: {} }
  }
  const [response] = Object.values(run(request))
  return { changes, response }
}

export function apply(keys: Map<string, KeyValue>, changes: readonly KeyValue[]): Keys {
  for (const change of changes) {
    if (change.version) keys.set(change.key, change)
    else keys.delete(change.key)
  }
  return keys
}

export function covers({ key: from, range_end: to }: Bounded, key: string): boolean {
  return to === '' ? key === from : key >= from && (to === '\0' || key < to)
}

/** A message as text, without headers and defaults, so that equal messages have equal texts. */
export function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1')
  if (Array.isArray(value)) return value.length === 0 ? '' : `[${value.map(textOf).join(', ')}]`
  if (!value || typeof value !== 'object') return value ? String(value) : ''
  const fields = Object.entries(value).flatMap(([name, field]) => {
    const text = name === 'header' ? '' : textOf(field)
    return text === '' ? [] : `${name}: ${text}`
  })
  return `{${fields.sort().join(', ')}}`
}

function within(keys: Keys, range: Bounded): KeyValue[] {
  const found = [...keys.values()].filter(({ key }) => covers(range, key))
  return found.sort((one, other) => (one.key < other.key ? -1 : 1))
}

function rangeOf(range, keys: Keys): unknown {
  const found = within(keys, range)
  if (range.count_only) return { count: found.length }
  const kept = found.filter(one => one.mod_revision >= range.min_mod_revision)
  if (range.sort_order === DESCEND) kept.reverse()
  const kvs = kept.slice(0, range.limit || kept.length)
  return {
    count: found.length,
    more: kvs.length < kept.length,
    kvs: range.keys_only ? kvs.map(one => ({ ...one, value: null })) : kvs,
  }
}

function holds(compare, keys: Keys): boolean {
  const field = COMPARED[compare.target]!
  const found = within(keys, compare)
  if (found.length === 0 && field === 'value') return false
  return (found.length === 0 ? [{}] : found).every(one => {
    const order =
      field === 'value'
        ? Buffer.compare(one[field], compare.value)
        : Number(BigInt(one[field] ?? 0) - compare[field])
    return [order === 0, order > 0, order < 0, order !== 0][compare.result]
  })
}
