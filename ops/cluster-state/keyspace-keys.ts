// The calls on a keyspace's keys that shardctl and the dashboard make: a folder, its sizes, a key's
// past, and a revert.

import type { ByteString } from '../../server/base/bytes.ts'
import type { CallContext, KeyspaceClient } from '../../server/client/keyspaces/keyspace-client.ts'
import { ShardglassError } from '../../server/client/problem.ts'
import {
  type Call,
  type PastCall,
  type Position,
  type Put,
  scanOf,
  spanOfKey,
  spanOfPrefix,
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

export type Folder = Omit<ResultOf<'folder'>, 'type'>
export type Sum = { readonly keys: number; readonly bytes: number }

type SumQuery = {
  readonly prefix: ByteString
  readonly delimiter: ByteString
  /** For each call. */
  readonly timeoutMs: number
  /** Sees the total before each further page, and may throw to end the reading. */
  readonly onMore?: (total: Sum) => void
}

/** Bounds the search for old revisions. A call reads up to 1,500 changes. */
const CALLS_MAX = 100

const FAILURE_TEXTS: Readonly<Record<string, string>> = {
  importing: 'the keyspace is closed until its import ends',
  restoring: 'the keyspace is closed until its restore ends',
  missing: 'the keyspace does not exist',
  compacted: 'the keyspace was compacted meanwhile: try again',
  noSpace: 'the keyspace is over its quota',
  leaseNotFound: 'the lease has ended',
}

/** Rejects with a ShardglassError unless the result has this type. */
export async function callFor<Type extends 'done' | 'past' | 'folder' | 'lease'>(
  type: Type,
  client: KeyspaceClient,
  call: Call,
  context: CallContext = {},
): Promise<ResultOf<Type>> {
  const result = await client.call(call, context)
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

/** A page ends early after a long run of deleted keys. */
export async function readFolder(
  client: KeyspaceClient,
  place: { readonly prefix: ByteString; readonly from: ByteString; readonly limit: number },
): Promise<Folder> {
  const { prefix, limit } = place
  const names: Folder['names'][number][] = []
  let next: ByteString | null = place.from
  for (let calls = 0; calls <= limit && next !== null && names.length < limit; calls++) {
    const take = limit - names.length
    const page: Folder = await callFor('folder', client, {
      type: 'folder',
      prefix,
      from: next,
      take,
    })
    names.push(...page.names)
    next = page.next
  }
  return { names, next }
}

/**
 * The size of each folder below the prefix at one revision; under '', that of the keys in no folder.
 * No index has these, so every key is read.
 */
export async function readSums(
  client: KeyspaceClient,
  { prefix, delimiter, timeoutMs, onMore }: SumQuery,
): Promise<ReadonlyMap<ByteString, Sum>> {
  const sums = new Map<ByteString, Sum>()
  const total = { keys: 0, bytes: 0 }
  for (let scan = scanOf(spanOfPrefix(prefix)); ; onMore?.(total)) {
    const deadlineAt = client.environment.nowMs() + timeoutMs
    const { outcome } = await callFor('done', client, txnOf(scan), { deadlineAt })
    const [only] = outcome?.type === 'txn' ? outcome.outcomes : []
    if (only?.type !== 'op' || only.page === null) throw new Error('a scan returned no page')
    const { entries, revision, next } = only.page
    for (const { key, value } of entries) {
      const end = key.indexOf(delimiter, prefix.length)
      const folder = end < 0 ? '' : key.slice(0, end + delimiter.length)
      const { keys = 0, bytes = 0 } = sums.get(folder) ?? {}
      sums.set(folder, { keys: keys + 1, bytes: bytes + key.length + value.length })
      total.bytes += key.length + value.length
    }
    total.keys += entries.length
    if (next === null) return sums
    scan = { ...scan, revision, cursor: next }
  }
}

/**
 * A key with a lease may be a lock. Deleting it, or giving it the value of another lease, would make
 * a second holder. `target` is null for a deletion.
 */
export function mayRevert({ entry }: PastChange, target: PastChange | null): boolean {
  return entry.lease === 0n || entry.lease === target?.entry.lease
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
