// The keys of a lock or an election, laid out as by the `concurrency` package of etcd's Go client:
// each contender has the key `NAME/LEASE`, and the lowest create revision comes first.

import type { ByteString } from '../../base/bytes.ts'
import {
  type Compare,
  type Scan,
  type Span,
  scanOf,
  spanOfKey,
} from '../../shardkv/keyspaces/calls.ts'
import type { Entry } from '../../shardkv/keyspaces/results.ts'
import { NO_VALUE } from '../../shardkv/keyspaces/rows.ts'
import { limitsFor } from '../limits.ts'
import { collect, readPage } from '../pages.ts'
import { spanOf } from '../requests.ts'
import type { Scope } from '../scope.ts'
import { RANGE_REQUEST } from '../wire/messages.ts'

export type Listing = {
  readonly revision: number
  /** Without values, and in the order of their creation. */
  readonly entries: readonly Entry[]
  /** It has taken more than one page. Deleted keys fill pages too, until they are compacted. */
  readonly isLong: boolean
}

type Keys = { readonly key: ByteString; readonly range_end: ByteString }

export function keyOf(name: ByteString, lease: bigint): ByteString {
  return `${name}/${lease.toString(16)}`
}

export function keysOf(name: ByteString): Keys {
  return { key: `${name}/`, range_end: `${name}0` }
}

export function onlyKey(key: ByteString): Keys {
  return { key, range_end: '' }
}

/** Reads no values, and stops once it has enough keys. */
export function keyScanOf(span: Span): Scan & { readonly type: 'scan' } {
  return { ...scanOf(span), hasValues: false, counts: false }
}

/** Holds if the key has this create or mod revision. A missing key has 0. */
export function hasRevision(key: ByteString, target: 'create' | 'mod', revision: number): Compare {
  const span = spanOfKey(key)
  return { ...span, target, relation: 'equal', number: BigInt(revision), value: NO_VALUE }
}

/** Its memory counts only until it is returned, since its caller may wait for days. */
export async function list(caller: Scope, name: ByteString): Promise<Listing> {
  using claim = caller.claim?.account.claim('responses')
  const scope = { ...caller, claim }
  const request = { ...RANGE_REQUEST.create(), ...keysOf(name) }
  const scan = keyScanOf(spanOf(request, await limitsFor(scope, RANGE_REQUEST, request)))
  const { page } = await readPage(scope, scan)
  const { entries } = await collect(scope, scan, page)
  return {
    revision: page.revision,
    entries: entries.toSorted((one, other) => one.createRevision - other.createRevision),
    isLong: page.next !== null,
  }
}
