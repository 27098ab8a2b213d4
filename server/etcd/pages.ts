// Reads the rest of a scan, a page at a time, at the revision of its first page. Long comparisons
// go on in the same way.

import { assert } from '../base/assert.ts'
import { collectAfter } from '../process/young-garbage.ts'
import { type Scan, type Txn, txnOf } from '../shardkv/keyspaces/calls.ts'
import type { Entry, Outcome, Page, ResultOf } from '../shardkv/keyspaces/results.ts'
import { ERRORS, ownError } from './errors.ts'
import { run, type Scope } from './scope.ts'
import type { KeyValue } from './wire/messages.ts'

export type Collected = { readonly entries: readonly Entry[]; readonly count: number }

/** The memory that the unfinished responses of one process may take. */
const RESPONSES_BYTES_MAX = 2 * 1024 ** 3
/** The part of it that one token or feed may take. gRPC's own limit on a response is 2 GiB. */
const HOLDER_BYTES_MAX = 1024 ** 3
/** Beyond that part, ranges up to this size still get a quarter more. */
export const SMALL_BYTES = HOLDER_BYTES_MAX / 100
/** The memory of an entry beside its key and value. */
const ENTRY_BYTES = 250

/** The calls that the comparisons of one transaction may take. Each passes about 12,000 keys. */
const COMPARE_STEPS_MAX = 1_000

const TOO_LARGE = ownError(
  'resourceExhausted',
  'the responses in progress take too much memory: read the range in pages, with a limit',
)

let heldBytes = 0
const heldBy = new Map<unknown, number>()

/** The memory of one response, which counts for its holder: a token or a feed. */
export class Holding {
  bytes = 0
  private readonly holder: unknown

  constructor(holder: unknown) {
    this.holder = holder
  }

  /** Returns whether the limits allow the new size. It counts in either case; 0 releases it. */
  resize(bytes: number): boolean {
    const own = (heldBy.get(this.holder) ?? 0) + bytes - this.bytes
    heldBytes += bytes - this.bytes
    this.bytes = bytes
    if (own === 0) heldBy.delete(this.holder)
    else heldBy.set(this.holder, own)
    const ownMax = HOLDER_BYTES_MAX * (bytes > SMALL_BYTES ? 1 : 1.25)
    return own <= ownMax && heldBytes <= RESPONSES_BYTES_MAX
  }
}

/** `trim` may drop entries that the response will not need. The others count until the call ends. */
export async function collect(
  scope: Scope,
  scan: Scan,
  first: Page,
  trim: (entries: Entry[]) => Entry[] = entries => entries,
): Promise<Collected> {
  if (first.next === null) return first
  let entries: Entry[] = []
  let count = 0
  let taken = 0
  const held = new Holding(scope.token)
  const release = (): void => {
    collectAfter(held.bytes)
    held.resize(0)
  }
  try {
    for (let page = first; ;) {
      for (const entry of page.entries) entries.push(entry)
      const { length } = entries
      entries = trim(entries)
      const bytes = entries.length < length ? sizeOf(entries) : held.bytes + sizeOf(page.entries)
      if (!held.resize(bytes)) throw TOO_LARGE
      count += page.count
      taken += page.entries.length
      if (page.next === null) break
      const rest = { revision: page.revision, cursor: page.next, take: scan.take - taken }
      page = (await readPage(scope, { ...scan, ...rest })).page
    }
  } catch (error) {
    release()
    throw error
  }
  if (scope.ended === undefined) release()
  else void scope.ended().then(release)
  return { entries, count }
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
  return entries.reduce((sum, { key, value }) => sum + ENTRY_BYTES + key.length + value.length, 0)
}
