// The calls on a keyspace's keys that shardctl and the dashboard make: a folder, a key's past, and
// a revert.

import type { ByteString } from '../../server/base/bytes.ts'
import { prefixRange } from '../../server/base/store.ts'
import type { KeyspaceClient } from '../../server/client/keyspaces/keyspace-client.ts'
import { ShardglassError } from '../../server/client/problem.ts'
import {
  type Call,
  type PastCall,
  type Position,
  type Put,
  scanOf,
  spanOfKey,
  txnOf,
} from '../../server/shardkv/keyspaces/calls.ts'
import { decode } from '../../server/shardkv/keyspaces/form.ts'
import {
  type PastChange,
  type Result,
  type ResultOf,
  resultsForm,
} from '../../server/shardkv/keyspaces/results.ts'

export type { PastChange, Position }

export type Folder = {
  /** A folder has no revision. */
  readonly names: readonly { readonly key: ByteString; readonly revision: number | null }[]
  /** Where the next page begins; null at the end. */
  readonly next: ByteString | null
}

/** Bounds the search for old revisions. A call reads up to 1,500 changes. */
const CALLS_MAX = 100

const FAILURE_TEXTS: Readonly<Record<string, string>> = {
  importing: 'the keyspace is closed until its import ends',
  restoring: 'the keyspace is closed until its restore ends',
  missing: 'the keyspace does not exist',
  noSpace: 'the keyspace is over its quota',
  leaseNotFound: 'the lease has ended',
}

/** Rejects with a ShardglassError unless the result has this type. */
export async function callFor<Type extends 'done' | 'past' | 'lease'>(
  type: Type,
  client: KeyspaceClient,
  call: Call,
): Promise<ResultOf<Type>> {
  const result = await client.call(call)
  if (result.type === type) return result as ResultOf<Type>
  const cause = result.type === 'failed' ? result.failure : result.type
  const detail = FAILURE_TEXTS[cause] ?? `the call on the keyspace failed: ${cause}`
  throw new ShardglassError({ code: 'conflict', status: 409, detail, outcome: 'not_applied' })
}

/** Reads `take` changes, but stops early once it has reached the shard version `downTo`. */
export async function readPast(
  client: KeyspaceClient,
  call: Omit<PastCall, 'type'>,
  downTo = 0,
): Promise<readonly PastChange[]> {
  const changes: PastChange[] = []
  let { start } = call
  for (let calls = 0; calls < CALLS_MAX && changes.length < call.take; calls++) {
    const take = call.take - changes.length
    const page = await callFor('past', client, { ...call, type: 'past', start, take })
    changes.push(...page.changes)
    start = page.next
    if (start === null || page.changes.some(({ shardVersion }) => shardVersion <= downTo)) break
  }
  return changes
}

/** Maps the versions of writes in the key history to revisions, as far as those are still known. */
export async function revisionsOf(
  client: KeyspaceClient,
  key: ByteString,
  writes: readonly { readonly version: number | null }[],
): Promise<ReadonlyMap<number | null, number>> {
  const oldest = Math.min(...writes.flatMap(({ version }) => version ?? []))
  const call = { key, start: null, take: Number.MAX_SAFE_INTEGER, hasValues: false }
  // The archive names the writers even while the group is down.
  const changes = await readPast(client, call, oldest).catch((error: unknown) => {
    if (error instanceof ShardglassError) return []
    throw error
  })
  return new Map(changes.map(({ shardVersion, entry }) => [shardVersion, entry.modRevision]))
}

/** A scan that ends within a folder is followed by one that begins behind that folder. */
export async function readFolder(
  client: KeyspaceClient,
  place: { readonly prefix: ByteString; readonly from: ByteString; readonly limit: number },
): Promise<Folder> {
  const { prefix, limit } = place
  const to = /^\xff*$/.test(prefix) ? '' : prefixRange(prefix).to
  const names: Folder['names'][number][] = []
  const options = { take: limit + 1, hasValues: false, counts: false }
  let from = place.from > prefix ? place.from : prefix
  for (let calls = 0; calls <= limit; calls++) {
    const { outcome } = await callFor(
      'done',
      client,
      txnOf({ ...scanOf({ from, to }), ...options }),
    )
    const [only] = outcome?.type === 'txn' ? outcome.outcomes : []
    if (only?.type !== 'op' || only.page === null) throw new Error('a scan returned no page')
    const { entries, next } = only.page
    for (const { key, modRevision } of entries) {
      if (key < from) continue
      const folder = key.slice(0, key.indexOf('/', prefix.length) + 1)
      if (names.length === limit) return { names, next: folder || key }
      names.push({ key: folder || key, revision: folder === '' ? modRevision : null })
      from = folder === '' ? `${key}\0` : prefixRange(folder).to
    }
    if (next === null && entries.length < options.take) return { names, next: null }
    if (next !== null && next.key > from) from = next.key
  }
  return { names, next: from }
}

/** Writes the value, or with null deletes the key. Resolves to false if it has changed since. */
export async function writeIfUnchanged(
  client: KeyspaceClient,
  { entry }: PastChange,
  next: Pick<Put, 'value' | 'lease'> | null,
): Promise<boolean> {
  const span = spanOfKey(entry.key)
  const operand = { number: BigInt(entry.version && entry.modRevision), value: new Uint8Array() }
  const compares = [{ ...span, target: 'mod', relation: 'equal', ...operand } as const]
  const txn = txnOf(
    next === null
      ? { type: 'delete', ...span, wantsPrevious: false }
      : { type: 'put', key: entry.key, ...next, wantsPrevious: false },
  )
  const { outcome } = await callFor('done', client, { ...txn, compares })
  return outcome?.type === 'txn' && outcome.isMet
}

export function resultsIn(body: Uint8Array): readonly Result[] {
  return decode(resultsForm, body)
}
