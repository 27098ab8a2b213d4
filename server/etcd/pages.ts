// Reads the rest of a scan, a page at a time, at the revision of its first page. Long comparisons
// go on in the same way.

import { assert } from '../base/assert.ts'
import { type Scan, type Txn, txnOf } from '../shardkv/keyspaces/calls.ts'
import type { Entry, Outcome, Page, ResultOf } from '../shardkv/keyspaces/results.ts'
import { ERRORS } from './errors.ts'
import { run, type Scope } from './scope.ts'
import { type Claim, IGNORE_LOSS, onHeap } from './shares/claim.ts'
import type { KeyValue } from './wire/messages.ts'

export type Collected = { readonly entries: readonly Entry[]; readonly count: number }

/** The memory of an entry beside its key and value. */
const ENTRY_BYTES = 250

/** The calls that the comparisons of one transaction may take. Each passes about 12,000 keys. */
const COMPARE_STEPS_MAX = 1_000

/** `trim` may drop entries that the response will not need. The others count until the call ends. */
export async function collect(
  scope: Scope,
  scan: Scan,
  first: Page,
  trim: (entries: Entry[]) => Entry[] = entries => entries,
): Promise<Collected> {
  if (first.next === null) return first
  const { claim } = scope
  claim?.become('responses', claim.bytes, IGNORE_LOSS)
  if (claim?.share.beginRead(claim) === false) throw ERRORS.responseTooLarge
  const claimed = claim?.bytes ?? 0
  let entries: Entry[] = []
  let count = 0
  let taken = 0
  let bytes = 0
  for (let page = first; ;) {
    for (const entry of page.entries) entries.push(entry)
    const { length } = entries
    const pageBytes = sizeOf(page.entries)
    entries = trim(entries)
    bytes = entries.length < length ? sizeOf(entries) : bytes + pageBytes
    count += page.count
    taken += page.entries.length
    claim?.resize(claimed + bytes)
    if (claim !== undefined && page.next !== null) await claimPage(claim, pageBytes)
    if (claim?.isOver) throw scope.context.isCancelled?.() ? ERRORS.hungUp : ERRORS.responseTooLarge
    if (page.next === null) return { entries, count }
    const rest = { revision: page.revision, cursor: page.next, take: scan.take - taken }
    page = (await readPage(scope, { ...scan, ...rest })).page
  }
}

/** Waits for room, and claims the next page as one of this size. */
async function claimPage(claim: Claim, bytes: number): Promise<void> {
  const { firstRead, lanes } = claim.share
  if (claim !== firstRead && !claim.isOver && lanes.pages.isBusy) await claim.turn(lanes.pages)
  lanes.pages.spend(1, bytes)
  claim.add(bytes)
}

/** `revision` is the keyspace's current one. */
export async function readPage(
  scope: Scope,
  scan: Scan,
): Promise<{ readonly revision: number; readonly page: Page }> {
  const { revision, outcome } = await run(scope, txnOf({ ...scan, type: 'scan' }), 'done')
  const { page } = onlyOp(outcome)
  assert(page !== null, 'a scan has a page')
  return { revision, page }
}

/** Repeats the transaction until its comparisons are decided. Only the last call runs it. */
export async function runTxn(scope: Scope, txn: Txn): Promise<ResultOf<'done'>> {
  let result = await run(scope, txn, 'done')
  for (let steps = 1; result.progress !== undefined; steps++) {
    if (steps === COMPARE_STEPS_MAX) throw ERRORS.tooMuchWork
    result = await run(scope, { ...txn, progress: result.progress }, 'done')
  }
  return result
}

/** Counts the keys of the scan's span, at its revision. */
export async function countKeys(scope: Scope, scan: Scan): Promise<number> {
  const counting = { ...scan, take: 0, counts: true, cursor: { key: scan.from, hop: null } }
  const { page } = await readPage(scope, counting)
  return (await collect(scope, counting, page)).count
}

/** The outcome of a transaction of one operation. */
export function onlyOp(outcome: Outcome | null): Extract<Outcome, { type: 'op' }> {
  const [only] = outcome?.type === 'txn' ? outcome.outcomes : []
  assert(only?.type === 'op', 'an operation has an outcome')
  return only
}

export function keyValueOf(entry: Entry, value = entry.value): KeyValue {
  const { key, createRevision, modRevision, version, lease } = entry
  return { key, create_revision: createRevision, mod_revision: modRevision, version, value, lease }
}

export function sizeOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (const { key, value } of entries) bytes += onHeap(ENTRY_BYTES + key.length) + value.length
  return bytes
}
