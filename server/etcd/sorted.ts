// Sorts a range as etcd does. With a limit, it reads the values of only the keys that it returns.

import { assert } from '../base/assert.ts'
import { type Scan, scanOf, spanOfKey, txnOf } from '../shardkv/keyspaces/calls.ts'
import { LEAST_LIMITS } from '../shardkv/keyspaces/limits.ts'
import type { Entry, Page } from '../shardkv/keyspaces/results.ts'
import { type Collected, collect } from './pages.ts'
import { run, type Scope } from './scope.ts'
import { type RangeRequest, SORT_ORDERS, SORT_TARGETS } from './wire/messages.ts'

/** A range with fewer keys, such as a lock's queue, takes one call. */
const FEW_KEYS = 32

const ORDERS: Readonly<Record<string, (one: Entry, other: Entry) => number>> = {
  KEY: (one, other) => (one.key < other.key ? -1 : 1),
  VERSION: (one, other) => one.version - other.version,
  CREATE: (one, other) => one.createRevision - other.createRevision,
  MOD: (one, other) => one.modRevision - other.modRevision,
  VALUE: (one, other) => Buffer.compare(one.value, other.value),
}

/** Keys that compare equal stay in their order. */
export function sorted(request: RangeRequest, entries: readonly Entry[]): readonly Entry[] {
  const order = ORDERS[SORT_TARGETS[request.sort_target] ?? '']
  const isDescending = SORT_ORDERS[request.sort_order] === 'DESCEND'
  if (order === undefined || (order === ORDERS.KEY && !isDescending)) return entries
  return entries.toSorted(isDescending ? (one, other) => order(other, one) : order)
}

/** Reads the rest of the scan, and keeps only the keys that may be within the limit. */
export function collectRange(
  scope: Scope,
  request: RangeRequest,
  scan: Scan,
  page: Page,
): Promise<Collected> {
  const kept = request.limit + 1
  return collect(scope, scan, page, entries =>
    kept > 1 && entries.length > 2 * kept ? sorted(request, entries).slice(0, kept) : entries,
  )
}

/** Whether the scan would read all values, to return a few that their keys' metadata selects. */
export function selectsFew({ limit, sort_target: target }: RangeRequest, scan: Scan): boolean {
  const readsAll = scan.hasValues && scan.take === Number.MAX_SAFE_INTEGER
  return readsAll && limit > 0 && limit <= LEAST_LIMITS.txnOps && SORT_TARGETS[target] !== 'VALUE'
}

/** `revision` is the keyspace's current one. An entry beyond the limit may lack its value. */
export async function readFew(
  scope: Scope,
  request: RangeRequest,
  scan: Scan,
): Promise<Collected & { readonly revision: number }> {
  const bare = { ...scan, hasValues: false }
  const first = await readPages(scope, [{ ...scan, take: FEW_KEYS, counts: false }, bare])
  const { revision } = first
  const [few, page] = first.pages
  assert(few !== undefined && page !== undefined, 'each scan has a page')
  if (few.next === null && few.entries.length < FEW_KEYS) return { ...few, revision }
  const { entries: all, count } = await collectRange(scope, request, bare, page)
  const entries = sorted(request, all).slice(0, request.limit + 1)
  const scans = entries.slice(0, request.limit).map(({ key }) => {
    // Like a further page, this outlasts a compaction for a moment.
    return { ...scanOf(spanOfKey(key)), revision: page.revision, cursor: { key, hop: null } }
  })
  const { pages } = await readPages(scope, scans)
  for (const [at, own] of scans.entries()) {
    const found = pages[at]
    const [whole] = found ? (await collect(scope, own, found)).entries : []
    assert(whole?.key === own.from, 'a key is there at the revision of its range')
    entries[at] = whole
  }
  return { entries, count, revision }
}

async function readPages(
  scope: Scope,
  scans: readonly Scan[],
): Promise<{ readonly revision: number; readonly pages: readonly Page[] }> {
  const call = txnOf(...scans.map(scan => ({ ...scan, type: 'scan' as const })))
  const { revision, outcome } = await run(scope, call, 'done')
  assert(outcome?.type === 'txn', 'a transaction has its outcome')
  return { revision, pages: outcome.outcomes.flatMap(one => (one.type === 'op' && one.page) || []) }
}
